import PatinaProtocol

extension ClusterRecord.Kind {
    /// The records of `TokenLedger`. They are one kind so that a watcher sees each transaction whole.
    package static let token = ClusterRecord.Kind("token")
}

/// The value of a `secret` record. A `TokenLedger` needs only its times, so it needs no cryptography.
package protocol TokenContent: Sendable {
    /// Nil if the value is not a valid secret of the token with this name.
    init?(name: String, value: [UInt8])

    /// In milliseconds since 1970.
    var created: Int64 { get }
    /// When the secret expires unless a rotation ends it earlier.
    var expires: Int64? { get }
}

/// Why a change of the cluster's tokens is not possible.
package enum TokenRefusal: Error {
    case exists, unknown, createdTwice
    case tooManyTokens(limit: Int)
    case tooManySecrets(limit: Int)
}

/// The cluster's tokens as its records describe them, and the changes that create, rotate and revoke one
/// (`Sources/Host/host-state.md`). Times are milliseconds since 1970.
///
/// No record is ever overwritten, so concurrent commands cannot undo each other. All secrets of a token share its *lineage*, a random ID
/// that rotation keeps. Revoking the lineage therefore also ends a secret that the other side of a partition has just added.
///
/// | Key | Meaning |
/// |---|---|
/// | `secret/NAME/LINEAGE/ID` | A secret, with its rights and verifier as JSON |
/// | `replaced/ID/TIME` | The secret expires at this time at the latest |
/// | `revoked/LINEAGE/TIME` | All its secrets are invalid, whatever the clock says |
package struct TokenLedger<Content: TokenContent>: Sendable {
    /// The most unexpired tokens, and the most valid secrets of one token.
    package static var tokenLimit: Int { 1_000 }
    package static var secretLimit: Int { 16 }
    /// Beyond this number of `replaced` and `revoked` records, the oldest are deleted.
    package static var endingLimit: Int { 10_000 }
    /// How long an expired token is still listed and can be rotated.
    package static var expiredRetention: Int64 { 7 * 86_400_000 }
    /// Up to the year 9999, which also keeps sums from overflowing.
    package static var times: ClosedRange<Int64> { 0...253_402_300_799_000 }

    package struct Secret: Sendable {
        package let name: String
        package let lineage: String
        package let id: String
        package let content: Content
        /// It takes rotations into account.
        package let expires: Int64?
        package let isReplaced: Bool

        package func isExpired(at now: Int64) -> Bool { expires.map { $0 <= now } ?? false }

        /// When its record may be deleted.
        fileprivate var keptUntil: Int64? { expires.map { isReplaced ? $0 : $0 + TokenLedger.expiredRetention } }
        /// The time from its creation until then.
        package var lifetime: Duration? { keptUntil.map { .milliseconds(max(0, $0 - content.created)) } }
    }

    private typealias Key = (text: String, name: String, lineage: String, id: String)

    /// The secrets that are not revoked, newest first. Some may have expired.
    package private(set) var secrets: [Secret] = []
    /// If set, no secret with a longer `lifetime` is deleted as expired, because the clock may have jumped since its creation.
    package var trustedLifetime: Duration?
    /// All `secret` records, also revoked and unreadable ones.
    private var keys: [Key] = []
    private var endings: [(key: String, subject: String, time: Int64)] = []
    private var revoked = Set<String>()

    package init(_ records: [ClusterRecord]) {
        var (values, ends) = ([[UInt8]](), [String: Int64]())
        for record in records {
            let parts = record.key.split(separator: "/").map(String.init)
            if parts.count == 4, parts[0] == "secret" {
                keys.append((record.key, parts[1], parts[2], parts[3]))
                values.append(record.value)
            } else if parts.count == 3, parts[0] == "revoked" || parts[0] == "replaced" {
                let time = Int64(parts[2]).flatMap { Self.times.contains($0) ? $0 : nil } ?? 0
                endings.append((record.key, parts[1], time))
                if parts[0] == "revoked" { revoked.insert(parts[1]) } else { ends[parts[1]] = min(ends[parts[1]] ?? time, time) }
            }
        }
        for (key, value) in zip(keys, values) where !revoked.contains(key.lineage) {
            guard let content = Content(name: key.name, value: value) else { continue }
            let (end, expires) = (ends[key.id], [content.expires, ends[key.id]].compactMap { $0 }.min())
            secrets.append(
                Secret(name: key.name, lineage: key.lineage, id: key.id, content: content, expires: expires, isReplaced: end != nil))
        }
        secrets.sort { ($0.isReplaced ? 0 : 1, $0.content.created, $0.id) > ($1.isReplaced ? 0 : 1, $1.content.created, $1.id) }
    }

    // MARK: Changes

    /// The record of a new secret. It goes with the changes of `creation` or `rotation`.
    package static func secret(of name: String, lineage: String, id: String, value: [UInt8]) -> ClusterRecordChange {
        put("secret/\(name)/\(lineage)/\(id)", value)
    }

    /// The changes that make room for a new lineage. An expired token of this name is revoked.
    package func creation(of name: String, now: Int64) throws(TokenRefusal) -> [ClusterRecordChange] {
        let names = Set(secrets.filter { !$0.isExpired(at: now) }.map(\.name))
        guard !names.contains(name) else { throw .exists }
        guard names.count < Self.tokenLimit else { throw .tooManyTokens(limit: Self.tokenLimit) }
        return ending(name, now: now)
    }

    /// The secret that a new one succeeds, and the changes that end the old ones at `end`, or at once if that is nil.
    package func rotation(
        of name: String, ending end: Int64?, now: Int64
    ) throws(TokenRefusal) -> (newest: Secret, changes: [ClusterRecordChange]) {
        let own = secrets.filter { $0.name == name }
        let valid = own.filter { !$0.isExpired(at: now) }
        guard let newest = valid.first(where: { !$0.isReplaced }) ?? own.first else { throw .unknown }
        guard valid.allSatisfy({ $0.lineage == newest.lineage }) else { throw .createdTwice }
        guard end == nil || valid.count < Self.secretLimit else { throw .tooManySecrets(limit: Self.secretLimit) }
        // A deletion needs no clock, so a secret without an overlap ends even on a host whose clock is behind.
        let ended = Set(own.filter { end == nil || ($0.isExpired(at: now) && trustsClock(for: $0)) }.map(\.id))
        let replaced = own.filter { !ended.contains($0.id) && !($0.isReplaced && $0.isExpired(at: now)) }
            .map { Self.put("replaced/\($0.id)/\(end ?? now)") }
        return (newest, replaced + deletion(of: ended, now: now))
    }

    /// The records that go with a rotation without an overlap. Unlike the deletion of the secrets, they are denials and outlive a restore.
    package func replacementAtOnce(of name: String) -> [ClusterRecordChange] {
        secrets.filter { $0.name == name }.map { Self.put("replaced/\($0.id)/0") }
    }

    /// It deletes at least as many records as it adds, so the limits of cluster records never refuse it.
    package func revocation(of name: String, now: Int64) throws(TokenRefusal) -> [ClusterRecordChange] {
        guard keys.contains(where: { $0.name == name && !revoked.contains($0.lineage) }) else { throw .unknown }
        return ending(name, now: now)
    }

    private func ending(_ name: String, now: Int64) -> [ClusterRecordChange] {
        let own = keys.filter { $0.name == name }
        return Set(own.map(\.lineage)).subtracting(revoked).sorted().map { Self.put("revoked/\($0)/\(now)") }
            + deletion(of: Set(own.map(\.id)), now: now)
    }

    /// Deletes these secrets, and all records that no longer have an effect.
    private func deletion(of ended: Set<String>, now: Int64) -> [ClusterRecordChange] {
        let expired = secrets.filter { ($0.keptUntil ?? .max) <= now && trustsClock(for: $0) }
        let ids = ended.union(expired.map(\.id)).union(keys.filter { revoked.contains($0.lineage) }.map(\.id))
        // An ending must outlive its secret, which would otherwise become valid again.
        let needed = Set(keys.map(\.id))
        let surplus = endings.filter { !needed.contains($0.subject) }.sorted { ($0.time, $0.key) > ($1.time, $1.key) }
            .dropFirst(Self.endingLimit)
        let all = keys.filter { ids.contains($0.id) }.map(\.text) + (endings.filter { ids.contains($0.subject) } + surplus).map(\.key)
        return all.map { .delete(.token, key: $0) }
    }

    private func trustsClock(for secret: Secret) -> Bool {
        guard let trustedLifetime, let lifetime = secret.lifetime else { return true }
        return lifetime <= trustedLifetime
    }

    private static func put(_ key: String, _ value: [UInt8] = [1]) -> ClusterRecordChange {
        .put(ClusterRecord(kind: .token, key: key, value: value))
    }
}
