import PatinaAccess
import PatinaStore
import PatinaWeb
import Synchronization

/// The named tokens of a running agent. Where there is a keeper a token is demanded, whatever becomes of its file.
final class TokenKeeper: TokenSource {
    private final class Entry: Sendable {
        let token: NamedToken
        let lease: TokenLease
        let bearer: TokenBearer
        /// What the verifier has said to the one token that fits its salt; nil: that was not shown yet.
        let verdict: Mutex<Bool?>

        /// - Parameter former: of the same name. What was begun with it goes on, unless it could not be begun now.
        init(_ token: NamedToken, after former: Entry?) {
            let same = former?.token.verifier == token.verifier ? former : nil
            let lease = same.flatMap { token.rights.covers($0.token.rights) ? $0.lease : nil } ?? TokenLease()
            self.token = token
            self.lease = lease
            bearer = TokenBearer(token.rights) { lease.watch($0) }
            verdict = Mutex(same?.verdict.withLock { $0 })
        }
    }

    let file: TokenFile
    /// How often a verifier was run through.
    let verifications = Atomic(0)
    private let entries = Mutex<[String: Entry]>([:])
    /// Held while the file is read, so that nothing older overtakes what is newer.
    private let reading = Mutex(())
    private let sentences = Mutex<[String]>([])
    /// Behind the name of a token it does for that token's secret, which the agent does not know. It never leaves this host.
    private let ownSecret = NamedToken.makeSecret()

    /// - Throws: when the file cannot be used.
    init(_ file: TokenFile) throws(TokenFault) {
        self.file = file
        _ = try reload()
    }

    /// Nil without `api.tokens_file`.
    static func open(_ configuration: AgentConfiguration) throws(AgentError) -> TokenKeeper? {
        guard let path = configuration.api.tokensFile else { return nil }
        do throws(TokenFault) { return try TokenKeeper(TokenFile(path: path)) } catch {
            throw .configuration(key: "api.tokens_file", reason: error.description)
        }
    }

    func bearer(of token: String) -> TokenBearer? {
        let bytes = Array(token.utf8)
        guard let dot = bytes.firstIndex(of: UInt8(ascii: ".")) else { return nil }
        // Before the name is looked up: one that is nobody's takes as long.
        let salt = NamedToken.salt(of: bytes)
        let isOwn = Crypto.constantTimeEqual(Array(bytes[(dot + 1)...]), Array(ownSecret.utf8))
        let name = String(decoding: bytes[..<dot], as: UTF8.self)
        guard let entry = entries.withLock({ $0[name] }) else { return nil }
        if isOwn { return entry.bearer }
        guard Crypto.constantTimeEqual(salt, entry.token.verifier.salt) else { return nil }
        if let verdict = entry.verdict.withLock({ $0 }) { return verdict ? entry.bearer : nil }
        verifications.add(1, ordering: .relaxed)
        let verdict = entry.token.verifier.accepts(bytes)
        entry.verdict.withLock { $0 = verdict }
        return verdict ? entry.bearer : nil
    }

    func credential(named name: String) -> (verifier: ScramVerifier, bearer: TokenBearer)? {
        entries.withLock { $0[name] }.map { ($0.token.verifier, $0.bearer) }
    }

    /// What parts of the agent show at its own API to have the rights of a token, as long as there is one of this name.
    func ownToken(as name: String) -> String { "\(name).\(ownSecret)" }

    var names: [String] { entries.withLock { $0.keys.sorted() } }

    /// In the order of their names.
    var rights: [Rights] { entries.withLock { $0.values.map(\.token.rights) }.sorted { $0.name < $1.name } }

    /// What an operator should look at.
    var problems: [String] { sentences.withLock { $0 } }

    /// Reads the file again, and ends what was begun with rights that are gone.
    ///
    /// - Returns: what has changed, as a sentence.
    /// - Throws: when it cannot be used: the tokens stay as they were.
    func reload() throws(TokenFault) -> String {
        try reading.withLock { (_) throws(TokenFault) -> String in
            var found: [String] = []
            defer { sentences.withLock { [found] in $0 = found } }
            if file.isWrittenByAll {
                found.append("everybody on this host may write \(file.path), and so get a token: chmod 600 \(file.path)")
            }
            do throws(TokenFault) { return take(try file.tokens()) } catch {
                found.append("\(error); the tokens that were read before stay in force until it is mended and `patina reload` is run")
                throw error
            }
        }
    }

    private func take(_ tokens: [NamedToken]) -> String {
        let old = entries.withLock { $0 }
        let new = Dictionary(uniqueKeysWithValues: tokens.map { ($0.name, Entry($0, after: old[$0.name])) })
        entries.withLock { $0 = new }
        for (name, entry) in old where new[name]?.lease !== entry.lease { entry.lease.end() }
        let parts: [(String, [String])] = [
            ("new", new.keys.filter { old[$0] == nil }), ("revoked", old.keys.filter { new[$0] == nil }),
            ("changed", tokens.filter { token in old[token.name].map { $0.token != token } ?? false }.map(\.name)),
        ]
        let changes = parts.filter { !$0.1.isEmpty }.map { "; \($0.0): \($0.1.sorted().joined(separator: ", "))" }
        return "read \(tokens.count) token\(tokens.count == 1 ? "" : "s") from \(file.path)\(changes.joined())"
    }
}

extension AgentConfiguration {
    /// Where there are named tokens and none for everything, the agent makes up one that nobody else knows: its templates and its copy of
    /// Consul call its API as programs do. And every door that asks whether there is a token then finds one.
    var withOwnToken: AgentConfiguration {
        var configuration = self
        if api.tokensFile != nil, api.bearerToken == nil { configuration.api.bearerToken = NamedToken.makeSecret() }
        return configuration
    }
}
