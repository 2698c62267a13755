import PatinaAccess
import PatinaIO
import PatinaProtocol
import PatinaStore
import PatinaWeb
import Synchronization

/// The named tokens of a running agent, from its file and from its cluster. It authenticates them, and ends the streams of those that
/// expire or are revoked. Only the configuration decides whether a token is required, so the API stays closed when no token is left.
final class TokenRegistry: TokenSource {
    /// One secret. A name has several during a rotation, or if the file and the cluster both use it.
    private final class Entry: Sendable {
        let token: NamedToken
        let lease: TokenLease
        let bearer: TokenBearer
        let gate: TokenGate?
        /// The cached verification result for the one token that matches the salt; nil until that token is presented.
        let verdict: Mutex<Bool?>
        /// In milliseconds since 1970; 0 if it was not used since the agent started.
        let lastUsed: Atomic<Int64>

        /// - Parameters:
        ///   - previous: the old entries of this name. The open streams of this secret continue unless a right was removed.
        ///   - gate: nil for a token of the file.
        init(_ token: NamedToken, after previous: [Entry], gate: TokenGate?) {
            let same = previous.first { $0.token.verifier == token.verifier }
            let lease = same.flatMap { token.rights.covers($0.token.rights) && !$0.lease.hasEnded ? $0.lease : nil } ?? TokenLease()
            self.token = token
            (self.lease, self.gate) = (lease, gate)
            bearer = TokenBearer(token.rights, delay: { gate?.delay($0) ?? false }, watch: { lease.watch($0) })
            verdict = Mutex(same?.verdict.withLock { $0 })
            lastUsed = Atomic(same?.lastUsed.load(ordering: .relaxed) ?? 0)
        }

        func isValid(at now: Int64) -> Bool { token.expires == nil || !token.isExpired(at: now) && !lease.hasEnded }
    }

    private struct Sources {
        var file: [NamedToken] = []
        var replacedInFile: [NamedToken] = []
        var records: [ClusterRecord] = []
        var cluster: [ClusterTokens.Secret] = []
    }

    /// Nil without `api.tokens_file`.
    let file: TokenFile?
    /// The number of full PBKDF2 verifications.
    let verifications = Atomic(0)
    let gate = TokenGate()
    private let wasFilled = Atomic(false)
    private let clock: @Sendable () -> Int64
    /// By name. The file's come first, and the newest before the replaced ones.
    private let entries = Mutex<[String: [Entry]]>([:])
    /// Its lock also serializes reloads, so that an older read cannot overwrite a newer one.
    private let sources = Mutex(Sources())
    private let sentences = Mutex<[String]>([])
    /// A secret that is valid after any token's name, because the agent does not know the real secrets. It never leaves this host.
    private let ownSecret = NamedToken.makeSecret()

    /// - Parameter clock: milliseconds since 1970.
    /// - Throws: when the file cannot be used.
    init(_ file: TokenFile?, clock: @escaping @Sendable () -> Int64 = { unixMilliseconds() }) throws(TokenError) {
        self.file = file
        self.clock = clock
        _ = try reload()
    }

    /// Nil if the API requires no token.
    static func open(_ configuration: AgentConfiguration) throws(AgentError) -> TokenRegistry? {
        guard configuration.api.demandsToken else { return nil }
        do throws(TokenError) { return try TokenRegistry(configuration.api.tokensFile.map { TokenFile(path: $0) }) } catch {
            throw .configuration(key: "api.tokens_file", reason: error.description)
        }
    }

    // MARK: Authentication

    func bearer(of token: String) -> TokenBearer? {
        let now = clock()
        guard let entry = entry(of: token, now: now), entry.isValid(at: now), entry.gate?.isFull != true else { return nil }
        entry.lastUsed.store(now, ordering: .relaxed)
        return entry.bearer
    }

    var hasHadTokens: Bool { wasFilled.load(ordering: .acquiring) }

    func rejection(of token: String) -> TokenRejection {
        let now = clock()
        // A valid one has arrived since it was rejected.
        if let entry = entry(of: token, now: now) { return entry.isValid(at: now) ? .unknownYet : .expired }
        return gate.state != .complete && NamedToken.isWellFormed(token) ? .unknownYet : .invalid
    }

    /// The entry whose secret the token has, even if it has expired.
    private func entry(of token: String, now: Int64) -> Entry? {
        let bytes = Array(token.utf8)
        guard let dot = bytes.firstIndex(of: UInt8(ascii: ".")) else { return nil }
        // Hash before the name lookup, so that an unknown name takes just as long.
        let salt = NamedToken.salt(of: bytes)
        let isOwn = Crypto.constantTimeEqual(bytes[(dot + 1)...], Array(ownSecret.utf8))
        let name = String(decoding: bytes[..<dot], as: UTF8.self)
        guard let named = entries.withLock({ $0[name] }) else { return nil }
        if isOwn { return named.first { $0.isValid(at: now) } ?? named.first }
        guard let entry = named.first(where: { Crypto.constantTimeEqual(salt, $0.token.verifier.salt) }) else { return nil }
        if let verdict = entry.verdict.withLock({ $0 }) { return verdict ? entry : nil }
        verifications.add(1, ordering: .relaxed)
        let verdict = entry.token.verifier.accepts(bytes)
        entry.verdict.withLock { $0 = verdict }
        return verdict ? entry : nil
    }

    func scramVerifier(named name: String) -> ScramVerifier? {
        let now = clock()
        return entries.withLock { $0[name] }?.first { $0.isValid(at: now) }?.token.scramVerifier
    }

    func bearer(named name: String, where isProved: (ScramVerifier) -> Bool) -> TokenBearer? {
        let now = clock()
        let entry = entries.withLock { $0[name] }?.first { $0.isValid(at: now) && isProved($0.token.scramVerifier) }
        entry?.lastUsed.store(now, ordering: .relaxed)
        return entry?.bearer
    }

    /// A token with which the agent's own components call its API with a named token's rights. It works while that token is valid.
    func ownToken(as name: String) -> String { "\(name).\(ownSecret)" }

    // MARK: Reports

    /// The names of the file's tokens, sorted.
    var names: [String] { sources.withLock { $0.file.map(\.name).sorted() } }

    /// Sorted by name.
    var rights: [Rights] { entries.withLock { $0.values.compactMap(\.first?.token.rights) }.sorted { $0.name < $1.name } }

    /// The records that the cluster's tokens were last taken from.
    var records: [ClusterRecord] { sources.withLock { $0.records } }

    /// Health problems to report.
    var problems: [String] { sentences.withLock { $0 } }

    /// When this agent last accepted a secret, in milliseconds since 1970; nil if it has not since it started.
    func lastUse(of token: NamedToken) -> Int64? {
        let time = entries.withLock { $0[token.name] }?.first { $0.token.verifier == token.verifier }?.lastUsed.load(ordering: .relaxed)
        return time == 0 ? nil : time
    }

    /// The cluster's tokens that need a rotation, and that this agent has accepted since it started. Sorted by name.
    var expiringSoon: [NamedToken] {
        let now = clock()
        return sources.withLock { $0.cluster }.filter { $0.needsRotation(at: now) && lastUse(of: $0.token) != nil }.map(\.token)
            .sorted { $0.name < $1.name }
    }

    /// The cluster's tokens that were rotated, but whose new secret the cluster lacks, as after a restore from an earlier backup. Sorted.
    var withoutSuccessor: [String] {
        Dictionary(grouping: sources.withLock { $0.cluster }, by: \.name).filter { $0.value.allSatisfy(\.isReplaced) }.keys.sorted()
    }

    // MARK: Changes

    /// Reloads the file, and ends the streams of tokens that have lost rights.
    ///
    /// - Returns: a summary of the changes; empty without a file.
    /// - Throws: if the file is invalid. The previous tokens then remain valid.
    func reload() throws(TokenError) -> String {
        guard let file else { return "" }
        return try sources.withLock { (sources) throws(TokenError) -> String in
            var found: [String] = []
            defer { sentences.withLock { [found] in $0 = found } }
            if file.isWrittenByAll {
                found.append("\(file.path) is world-writable, so any local user can add a token: chmod 600 \(file.path)")
            }
            let list: TokenList
            do throws(TokenError) { list = try file.read() } catch {
                found.append("\(error); the previous tokens remain valid until you fix the file and run `patina reload`")
                throw error
            }
            let changes = Self.changes(from: sources.file, to: list.tokens)
            (sources.file, sources.replacedInFile) = (list.tokens, list.replaced)
            rebuild(from: sources)
            return "read \(list.tokens.count) token\(list.tokens.count == 1 ? "" : "s") from \(file.path)\(changes)"
        }
    }

    /// Replaces the cluster's tokens, and ends the streams of those that are gone.
    ///
    /// - Returns: a summary of the changes; nil if there are none.
    func take(_ records: [ClusterRecord]) -> String? {
        let secrets = ClusterTokens(records).secrets
        return sources.withLock { sources in
            let changes = Self.changes(from: sources.cluster.map(\.token), to: secrets.map(\.token))
            (sources.records, sources.cluster) = (records, secrets)
            rebuild(from: sources)
            return changes.isEmpty ? nil : "loaded the cluster's tokens\(changes)"
        }
    }

    /// Ends the streams of the secrets that have expired. Secrets that only seemed to, because the clock was ahead, work again.
    func expire() {
        let now = clock()
        var needsLeases = false
        for entry in entries.withLock({ $0 }).values.joined() where entry.token.expires != nil {
            if entry.token.isExpired(at: now) { entry.lease.end() } else if entry.lease.hasEnded { needsLeases = true }
        }
        if needsLeases { sources.withLock { rebuild(from: $0) } }
    }

    private func rebuild(from sources: Sources) {
        let old = entries.withLock { $0 }
        let all =
            (sources.file + sources.replacedInFile).map { Entry($0, after: old[$0.name] ?? [], gate: nil) }
            + sources.cluster.map(\.token).map { Entry($0, after: old[$0.name] ?? [], gate: gate) }
        if !all.isEmpty { wasFilled.store(true, ordering: .releasing) }
        let new = Dictionary(grouping: all, by: \.token.name)
        entries.withLock { $0 = new }
        let kept = Set(all.map { ObjectIdentifier($0.lease) })
        for entry in old.values.joined() where !kept.contains(ObjectIdentifier(entry.lease)) { entry.lease.end() }
    }

    private static func changes(from old: [NamedToken], to new: [NamedToken]) -> String {
        let (old, new) = (Dictionary(grouping: old, by: \.name), Dictionary(grouping: new, by: \.name))
        let parts: [(String, [String])] = [
            ("new", new.keys.filter { old[$0] == nil }), ("revoked", old.keys.filter { new[$0] == nil }),
            ("changed", new.keys.filter { old[$0] != nil && old[$0] != new[$0] }),
        ]
        return parts.filter { !$0.1.isEmpty }.map { "; \($0.0): \($0.1.sorted().joined(separator: ", "))" }.joined()
    }
}

extension AgentConfiguration {
    /// With named tokens but no shared token, the agent generates a private shared token. Its templates and the Consul sync use it to call
    /// the API, and every listener then sees that a token is required.
    var withOwnToken: AgentConfiguration {
        var configuration = self
        if api.hasNamedTokens, api.bearerToken == nil { configuration.api.bearerToken = NamedToken.makeSecret() }
        return configuration
    }
}
