/// The metadata that a member advertises: its host name, its region, its features, and whatever newer releases add.
///
/// The fields are numbered and are stored in their wire encoding. A node forwards unknown fields unchanged, so a new field needs no new
/// wire version (`Sources/Protocol/wire-format.md`). Empty attributes mean that nothing is known.
public struct MemberAttributes: Hashable, Sendable {
    /// The maximum size of all fields together. This is part of the wire format: every node ignores longer attributes.
    public static let byteLimit = 256
    /// The maximum size of a text passed to `init(host:region:features:)`.
    public static let textLimit = 64

    /// The number of a field.
    public struct Key: RawRepresentable, Hashable, Sendable {
        public let rawValue: UInt64
        public init(rawValue: UInt64) { self.rawValue = rawValue }

        /// The name of the host, in UTF-8.
        public static let host = Key(rawValue: 1)
        /// The host's region, in UTF-8.
        public static let region = Key(rawValue: 2)
        /// `MemberFeatures`, least significant byte first, without trailing zeros.
        public static let features = Key(rawValue: 3)
        /// `MemberLife`: four varints, and two for each home.
        public static let life = Key(rawValue: 4)
        /// `FormerIdentity`: an actor and two varints.
        public static let former = Key(rawValue: 5)
        /// The hash of the region that a member without a configured region has detected: a `u64`.
        package static let foundRegion = Key(rawValue: 6)
        /// The `PublicKeyID`s of the member's server and client certificates, concatenated.
        package static let keyIDs = Key(rawValue: 7)
        /// Present, and empty, if the host is expected to disappear without notice.
        package static let ephemeral = Key(rawValue: 8)
    }

    /// For each field, in ascending order of their numbers: a varint number, a varint length, the content.
    public private(set) var bytes: [UInt8] = []

    /// Creates attributes without any fields.
    public init() {}

    /// Truncates each text to `textLimit` bytes at a character boundary. Nil and empty texts are omitted.
    public init(host: String? = nil, region: String? = nil, features: MemberFeatures = []) {
        var writer = ByteWriter()
        for (key, text) in [(Key.host, host), (Key.region, region)] {
            let text = Self.truncated(text ?? "")
            if !text.isEmpty { Self.write(key, Array(text.utf8), to: &writer) }
        }
        if !features.isEmpty { Self.write(.features, features.bytes, to: &writer) }
        bytes = writer.bytes
    }

    /// - Throws: if the bytes are not fields in ascending order, or exceed `byteLimit`.
    public init(bytes: ArraySlice<UInt8>) throws(MalformedInput) {
        guard bytes.count <= Self.byteLimit else {
            throw MalformedInput("attributes of \(bytes.count) bytes exceed the limit of \(Self.byteLimit)")
        }
        var reader = ByteReader(bytes)
        var last: UInt64?
        while !reader.isAtEnd {
            let number = try reader.readVarint()
            if let last, number <= last { throw MalformedInput("attribute \(number) is out of order after \(last)") }
            last = number
            _ = try reader.readBytes()
        }
        self.bytes = Array(bytes)
    }

    @inlinable
    public var isEmpty: Bool { bytes.isEmpty }

    /// Compares with received bytes, eight at a time, because every member list repeats the attributes of every member.
    package func isSame(as other: ArraySlice<UInt8>) -> Bool {
        guard bytes.count == other.count else { return false }
        return bytes.withUnsafeBytes { known in
            other.withUnsafeBytes { other in
                var position = 0
                while position + 8 <= known.count {
                    let words = (
                        known.loadUnaligned(fromByteOffset: position, as: UInt64.self),
                        other.loadUnaligned(fromByteOffset: position, as: UInt64.self)
                    )
                    guard words.0 == words.1 else { return false }
                    position += 8
                }
                while position < known.count {
                    guard known[position] == other[position] else { return false }
                    position += 1
                }
                return true
            }
        }
    }

    /// The content of a field, whether or not this release knows it; nil if the field is absent.
    public subscript(key: Key) -> ArraySlice<UInt8>? {
        var reader = ByteReader(bytes)
        while !reader.isAtEnd {
            // The bytes were validated on creation.
            guard let number = try? reader.readVarint(), let content = try? reader.readBytes() else { return nil }
            if number == key.rawValue { return content }
        }
        return nil
    }

    /// The member's host name; nil if it is absent or not UTF-8.
    public var host: String? { text(.host) }

    /// The member's region; nil if it is absent or not UTF-8.
    public var region: String? { text(.region) }

    /// The optional protocol features that the member supports.
    public var features: MemberFeatures { self[.features].map(MemberFeatures.init(bytes:)) ?? [] }

    /// Distinguishes the member's process from one that runs on a clone of its database; nil if absent.
    public var life: MemberLife? {
        guard let content = self[.life] else { return nil }
        var reader = ByteReader(content)
        guard let startedAt = try? reader.readVarint(), let floor = try? reader.readVarint(), let homeFloor = try? reader.readVarint()
        else { return nil }
        let head = try? reader.readVarint()
        var homes: [MemberLife.Home] = []
        while homes.count < MemberLife.homeLimit, let name = try? reader.readVarint(), let floor = try? reader.readVarint() {
            homes.append(MemberLife.Home(name: name, floor: floor))
        }
        return MemberLife(startedAt: startedAt, floor: floor, homeFloor: homeFloor, head: head, homes: homes)
    }

    /// The actor that the member's database was cloned from; nil if it is not a clone or does not advertise this.
    public var former: FormerIdentity? {
        guard let content = self[.former] else { return nil }
        var reader = ByteReader(content)
        guard let actor = try? reader.readActor(), let floor = try? reader.readVarint(), let startedAt = try? reader.readVarint() else {
            return nil
        }
        return FormerIdentity(actor: actor, floor: floor, startedAt: startedAt)
    }

    /// The keys of the member's certificates; empty without mTLS, and for releases that do not advertise them.
    package var keyIDs: [PublicKeyID] { PublicKeyID.list(self[.keyIDs] ?? []) }

    /// An ephemeral member raises no alarm when it dies, and is forgotten soon afterwards.
    package var isEphemeral: Bool { self[.ephemeral] != nil }

    /// Returns the attributes with these keys, without duplicates, or unchanged if that would exceed `byteLimit`.
    package func with(keyIDs keys: [PublicKeyID]) -> MemberAttributes {
        let distinct = keys.enumerated().filter { !keys[..<$0.offset].contains($0.element) }.prefix(HostRemoval.keyLimit).map(\.element)
        return distinct == keyIDs ? self : with(.keyIDs, distinct.flatMap(\.bytes))
    }

    package func markedEphemeral() -> MemberAttributes { with(.ephemeral, []) }

    /// Returns the attributes with `life` and `former`, as far as they fit `byteLimit`. An existing life is kept.
    public func with(_ life: MemberLife, former: FormerIdentity? = nil) -> MemberAttributes {
        var content = ByteWriter()
        let homes = life.homes.suffix(MemberLife.homeLimit).flatMap { [$0.name, $0.floor] }
        for number in [life.startedAt, life.floor, life.homeFloor, life.head] + homes { content.writeVarint(number) }
        guard self[.life] == nil else { return self }
        let result = with(.life, content.bytes)
        guard let former, result != self else { return result }
        content = ByteWriter()
        content.write(former.actor)
        content.writeVarint(former.floor)
        content.writeVarint(former.startedAt)
        return result.with(.former, content.bytes)
    }

    /// Returns the attributes with these features added, or unchanged if that would exceed `byteLimit`.
    package func with(features more: MemberFeatures) -> MemberAttributes {
        features.isSuperset(of: more) ? self : with(.features, features.union(more).bytes)
    }

    /// Returns the attributes with one field replaced, or unchanged if that would exceed `byteLimit`.
    package func with(_ key: Key, _ content: [UInt8]) -> MemberAttributes {
        var fields = [(number: key.rawValue, content: content[...])]
        var reader = ByteReader(bytes)
        while !reader.isAtEnd, let number = try? reader.readVarint(), let content = try? reader.readBytes() {
            if number != key.rawValue { fields.append((number, content)) }
        }
        var writer = ByteWriter()
        for field in fields.sorted(by: { $0.number < $1.number }) {
            Self.write(Key(rawValue: field.number), Array(field.content), to: &writer)
        }
        return (try? MemberAttributes(bytes: writer.bytes[...])) ?? self
    }

    /// Cuts a text to `textLimit` bytes at a character boundary.
    static func truncated(_ text: String) -> String {
        var text = text
        while text.utf8.count > textLimit { text.removeLast() }
        return text
    }

    private func text(_ key: Key) -> String? { self[key].flatMap { String(validating: $0, as: UTF8.self) } }

    private static func write(_ key: Key, _ content: [UInt8], to writer: inout ByteWriter) {
        writer.writeVarint(key.rawValue)
        writer.writeBytes(content)
    }
}

/// An actor ID that a cloned database has given up. The clone advertises it, so that the node which kept the ID learns of the clone even if
/// the two hardly communicated.
public struct FormerIdentity: Hashable, Sendable {
    public var actor: ActorID
    /// Both nodes wrote versions above this number.
    public var floor: UInt64
    /// The start time, in milliseconds since 1970, of the process that gave up the ID. It distinguishes this clone from others.
    public var startedAt: UInt64

    public init(actor: ActorID, floor: UInt64, startedAt: UInt64) {
        self.actor = actor
        self.floor = floor
        self.startedAt = startedAt
    }
}
