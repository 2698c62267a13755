import PatinaProtocol

extension ClusterRecord.Kind {
    /// The key starts with the ID of a revoked public key. The transport defines the rest.
    package static let revocation = ClusterRecord.Kind("revocation")
    /// This kind and the next two have the join token's ID as their key, and are never overwritten.
    package static let joinToken = ClusterRecord.Kind("join-token")
    /// The value is empty.
    package static let joinTokenRevocation = ClusterRecord.Kind("join-token-revocation")
    /// The value is the ID of the host key that has used a single-use token.
    package static let joinTokenUse = ClusterRecord.Kind("join-token-use")
}

/// The cluster records that this host has seen end a host, a key or a token. It keeps them even if its database loses them.
struct DenialRecords: Equatable, Sendable {
    /// The kinds that have denials, or the tokens that those end.
    static let kinds: [ClusterRecord.Kind] = [.revocation, .removal, .token, .joinToken, .joinTokenRevocation, .joinTokenUse]

    private struct Name: Hashable {
        let kind: ClusterRecord.Kind
        let key: [UInt8]

        init(_ record: ClusterRecord) { (kind, key) = (record.kind, Array(record.key.utf8)) }
    }

    /// What a denial ends.
    private enum Subject: Hashable {
        case host
        /// A lineage or a secret.
        case token(Substring)
        case joinToken(String)

        /// Nil if the record is not a denial.
        init?(deniedBy record: ClusterRecord) {
            switch record.kind {
            case .revocation: self = .host
            case .removal where HostRemoval(record)?.isPermanent == true: self = .host
            case .joinTokenRevocation, .joinTokenUse: self = .joinToken(record.key)
            case .token:
                let parts = record.key.split(separator: "/")
                guard parts.count == 3, parts[0] == "revoked" || parts[0] == "replaced" else { return nil }
                self = .token(parts[1])
            default: return nil
            }
        }

        static func granted(by record: ClusterRecord) -> [Subject] {
            if record.kind == .joinToken { return [.joinToken(record.key)] }
            guard record.kind == .token, record.key.hasPrefix("secret/") else { return [] }
            return record.key.split(separator: "/").suffix(2).map { .token($0) }
        }
    }

    /// Oldest first. The denials of a later release are kept, but have no effect.
    private(set) var all: [ClusterRecord]

    init(_ all: [ClusterRecord] = []) { self.all = all }

    /// Adds the denials among the records. Of those that the database lacks, each kind keeps the newest that fit its usual limits.
    ///
    /// - Parameters:
    ///   - stored: the database's records of `kinds`.
    ///   - unstored: records that have arrived, but could not be stored.
    mutating func learn(stored: [ClusterRecord], unstored: [ClusterRecord] = []) {
        var places = Dictionary(all.enumerated().map { (Name($0.element), $0.offset) }) { first, _ in first }
        for record in unstored + stored where Subject(deniedBy: record) != nil {
            if let place = places[Name(record)] {
                all[place] = record
            } else {
                places[Name(record)] = all.count
                all.append(record)
            }
        }
        let names = Set(stored.map(Name.init))
        var usage: [ClusterRecord.Kind: (count: Int, bytes: Int)] = [:]
        let kept: [ClusterRecord] = all.reversed().filter { record in
            if names.contains(Name(record)) { return true }
            let (count, bytes) = usage[record.kind] ?? (0, 0)
            usage[record.kind] = (count + 1, bytes + record.value.count)
            return count < record.kind.countLimit && bytes < record.kind.byteLimit
        }
        all = kept.reversed()
    }

    /// The denials that the database needs and lacks. It needs none for a token that it does not have, so the records that commands
    /// delete together with an expired token do not come back.
    func missing(from stored: [ClusterRecord]) -> [ClusterRecord] {
        let (names, granted) = (Set(stored.map(Name.init)), Set(stored.flatMap(Subject.granted) + [.host]))
        return all.filter { record in !names.contains(Name(record)) && Subject(deniedBy: record).map(granted.contains) == true }
    }

    mutating func forgetHosts() { all.removeAll { Subject(deniedBy: $0) == .host } }

    /// The records of `kinds` that a chunk writes.
    static func records(in chunk: Chunk) -> [ClusterRecord] {
        guard chunk.controlTable == .clusterRecords, let changeset = try? ChangesetCodec.decode(chunk.body) else { return [] }
        return changeset.rows.compactMap { row -> ClusterRecord? in
            guard let key = try? PackedKey.decode(row.key), key.count == 2, case .text(let kind) = key[0], case .text(let bytes) = key[1],
                let known = kinds.first(where: { $0.name.utf8.elementsEqual(kind) }), case .blob(let value)? = row.cells.first?.value,
                let name = String(validating: bytes, as: UTF8.self), bytes.count <= ClusterRecord.keyByteLimit,
                value.count <= ClusterRecord.valueByteLimit
            else { return nil }
            return ClusterRecord(kind: known, key: name, value: value)
        }
    }
}
