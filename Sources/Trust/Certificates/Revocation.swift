import PatinaHost
import PatinaProtocol

/// Bars a key from the cluster: a host's key, or a CA's key and thereby every certificate below it.
package struct Revocation: Hashable, Sendable {
    /// The number of exempt keys that one record holds.
    static let keysPerRecord = 4_000
    fileprivate static let format: UInt8 = 1

    package var key: PublicKeyID
    /// For a CA, the host keys whose certificates from it remain valid.
    package var exempt: Set<PublicKeyID>

    package init(key: PublicKeyID, exempt: Set<PublicKeyID> = []) { (self.key, self.exempt) = (key, exempt) }

    /// The records to write, in one transaction. Their keys are `KEY/DIGEST/PART`. The digest covers the exemptions, so a record never
    /// overwrites a different one.
    package func records(using crypto: any Cryptography) -> [ClusterRecord] { records(sha256: crypto.sha256) }

    package func records(sha256: ([UInt8]) -> [UInt8]) -> [ClusterRecord] {
        let keys = exempt.sorted()
        let digest = sha256(key.bytes + keys.flatMap(\.bytes))
        let name = String(digest.prefix(8).reduce(UInt64(0)) { $0 << 8 | UInt64($1) }, radix: 16)
        return (0...max(0, keys.count - 1) / Self.keysPerRecord).map { part in
            var writer = ByteWriter()
            writer.write(Self.format)
            writer.writeBytes(keys.dropFirst(part * Self.keysPerRecord).prefix(Self.keysPerRecord).flatMap(\.bytes))
            return ClusterRecord(kind: .revocation, key: "\(key)/\(name)/\(part)", value: writer.bytes)
        }
    }
}

/// All revocations of a cluster.
package struct RevocationList: Hashable, Sendable {
    /// The exempt host keys of each revoked key.
    private var exemptions: [PublicKeyID: Set<PublicKeyID>] = [:]

    /// A record whose value is unreadable still revokes its key, and exempts no host. If a key was revoked more than once, a host is exempt
    /// only if every revocation lists it, so that no further record can weaken a revocation.
    package init(_ records: [ClusterRecord] = []) {
        var lists: [PublicKeyID: [Substring: Set<PublicKeyID>]] = [:]
        for record in records where record.kind == .revocation {
            let parts = record.key.split(separator: "/", maxSplits: 2, omittingEmptySubsequences: false)
            guard let key = PublicKeyID(String(parts[0])) else { continue }
            var reader = ByteReader(record.value)
            let bytes = (try? reader.readByte()) == Revocation.format ? try? reader.readBytes() : nil
            lists[key, default: [:]][parts.dropFirst().first ?? "", default: []].formUnion(PublicKeyID.list(bytes ?? []))
        }
        // unordered: an intersection is the same in any order.
        exemptions = lists.mapValues { lists in lists.values.reduce(lists.values.first ?? []) { $0.intersection($1) } }
    }

    package var keys: [PublicKeyID] { exemptions.keys.sorted() }

    package func contains(_ key: PublicKeyID) -> Bool { exemptions[key] != nil }

    /// Whether a certificate is revoked, either by its own key or by that of a CA above it.
    package func bars(_ key: PublicKeyID, issuers: [PublicKeyID]) -> Bool {
        contains(key) || issuers.contains { exemptions[$0]?.contains(key) == false }
    }
}
