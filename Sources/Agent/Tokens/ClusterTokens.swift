import PatinaAccess
import PatinaJSON
import PatinaProtocol
import PatinaStore

/// The cluster's tokens with their real secrets.
typealias ClusterTokens = TokenLedger<StoredSecret>

/// A secret's rights and verifier, as its record has them in JSON.
struct StoredSecret: TokenContent {
    /// A secret with another version is not accepted, because it may have a restriction that this release does not know.
    fileprivate static let version: Int64 = 1

    fileprivate let token: NamedToken
    let created: Int64
    /// The lifetime that it was created with, in seconds.
    fileprivate let ttl: Int64?

    var expires: Int64? { ttl.map { TokenTime.after($0, from: created) } }

    init?(name: String, value: [UInt8]) {
        guard let json = try? JSONValue(json: value), json["version"]?.integer == Self.version, let grant = TokenGrant(json: json),
            grant.name == name, let verifier = json["verifier"]?.string.flatMap({ ScramVerifier($0) }),
            let token = NamedToken(grant.rights, verifier: verifier),
            let created = json["created"]?.integer, TokenTime.points.contains(created), let lifetime = json["ttl_secs"],
            lifetime.integer.map(TokenTime.periods.contains) ?? lifetime.isNull
        else { return nil }
        (self.token, self.created, ttl) = (token.sharingSalt(by: json["postgres_verifier"]?.string), created, lifetime.integer)
    }
}

extension ClusterTokens.Secret {
    /// Its expiry takes rotations into account.
    var token: NamedToken {
        var token = content.token
        token.expires = expires
        return token
    }

    var created: Int64 { content.created }

    /// True in the last tenth of its lifetime, but for a week at most. A lifetime of less than a day is meant to run out.
    func needsRotation(at now: Int64) -> Bool {
        guard !isReplaced, let ttl = content.ttl, ttl >= 86_400, !isExpired(at: now) else { return false }
        return isExpired(at: now + min(ttl / 10, 7 * 86_400) * 1_000)
    }
}

extension ClusterTokens {
    /// The result of `create` and `rotate`.
    struct Issued: Sendable {
        let token: String
        let kept: NamedToken
        let changes: [ClusterRecordChange]
    }

    /// The tokens of a node, whose changes delete nothing by a clock that the node doubts.
    static func read(at node: any ClusterRecordAccess) async throws(StoreError) -> ClusterTokens {
        var tokens = ClusterTokens(try await node.clusterRecords(of: .token))
        tokens.trustedLifetime = try await node.longestTrustedLifetime(among: tokens.secrets.compactMap(\.lifetime)) ?? .zero
        return tokens
    }

    /// `ttl` is in seconds.
    func create(_ rights: Rights, ttl: Int64?, now: Int64) throws(TokenError) -> Issued {
        let changes = try explaining(rights.name) { () throws(TokenRefusal) in try creation(of: rights.name, now: now) }
        return try issue(rights, replacing: nil, ttl: ttl, now: now, besides: changes)
    }

    /// Adds a secret with the same rights, and ends the others after `overlap` seconds. Without `ttl`, the lifetime stays the same.
    func rotate(_ name: String, ttl: Int64?, overlap: Int64, now: Int64) throws(TokenError) -> Issued {
        let end = overlap == 0 ? nil : TokenTime.after(overlap, from: now)
        let (newest, changes) = try explaining(name) { () throws(TokenRefusal) in try rotation(of: name, ending: end, now: now) }
        let endings = changes + (end == nil ? replacementAtOnce(of: name) : [])
        return try issue(newest.token.rights, replacing: newest, ttl: ttl ?? newest.content.ttl, now: now, besides: endings)
    }

    func revoke(_ name: String, now: Int64) throws(TokenError) -> [ClusterRecordChange] {
        try explaining(name) { () throws(TokenRefusal) in try revocation(of: name, now: now) }
    }

    private func explaining<Result>(_ name: String, _ body: () throws(TokenRefusal) -> Result) throws(TokenError) -> Result {
        do { return try body() } catch {
            let text =
                switch error {
                case .exists: "the cluster already has a token \(name): choose another name, or rotate or revoke that token"
                case .tooManyTokens(let limit): "the cluster already has the maximum of \(limit) tokens"
                case .createdTwice: "the token \(name) was created on two hosts at once: revoke it, which ends both, and create it again"
                case .tooManySecrets(let limit):
                    "the token \(name) already has \(limit) valid secrets: wait, or end them now with --overlap 0s"
                case .unknown:
                    NamedToken.withoutSecrets(
                        "the cluster has no token \(name.prefix(200)): `patina token list --cluster` shows its tokens")
                }
            throw TokenError(text)
        }
    }

    private func issue(_ rights: Rights, replacing old: Secret?, ttl: Int64?, now: Int64, besides: [ClusterRecordChange]) throws(TokenError)
        -> Issued
    {
        let (token, kept) = NamedToken.make(rights, expires: ttl.map { TokenTime.after($0, from: now) }, replacing: old?.token)
        let lineage = old?.lineage ?? Self.makeID()
        let own: [JSONValue.Member] = [
            .init("version", .integer(StoredSecret.version)), .init("verifier", .string("\(kept.verifier)")),
            .init("created", .integer(now)),
            .init("ttl_secs", ttl.map { .integer($0) } ?? .null),
        ]
        let members = own + TokenGrant(kept).members.filter { $0.key != "expires" }
        let shared = kept.sharedSaltVerifier.map { [JSONValue.Member("postgres_verifier", .string("\($0)"))] } ?? []
        var value = JSONValue.object(members + shared).json()
        // A token whose rights only just fit must still be rotatable.
        if value.count > ClusterRecord.valueByteLimit { value = JSONValue.object(members).json() }
        guard value.count <= ClusterRecord.valueByteLimit else {
            throw TokenError(
                "the rights of a cluster token may take \(ClusterRecord.valueByteLimit) bytes: list fewer tables, or use \"*\"")
        }
        return Issued(
            token: token, kept: kept, changes: besides + [Self.secret(of: rights.name, lineage: lineage, id: Self.makeID(), value: value)])
    }

    private static func makeID() -> String { String(NamedToken.makeSecret().prefix(16)) }
}
