import PatinaAccess
import PatinaStore
import PatinaWeb
import Synchronization

/// The named tokens of a running agent. It authenticates them and handles reloads and revocations. Once configured, tokens stay required
/// even if the file becomes empty or invalid.
final class TokenRegistry: TokenSource {
    private final class Entry: Sendable {
        let token: NamedToken
        let lease: TokenLease
        let bearer: TokenBearer
        /// The cached verification result for the one token that matches the salt; nil until that token is presented.
        let verdict: Mutex<Bool?>

        /// - Parameter previous: the old entry of this name. Its open streams continue unless the secret changed or a right was removed.
        init(_ token: NamedToken, after previous: Entry?) {
            let same = previous?.token.verifier == token.verifier ? previous : nil
            let lease = same.flatMap { token.rights.covers($0.token.rights) ? $0.lease : nil } ?? TokenLease()
            self.token = token
            self.lease = lease
            bearer = TokenBearer(token.rights) { lease.watch($0) }
            verdict = Mutex(same?.verdict.withLock { $0 })
        }
    }

    let file: TokenFile
    /// The number of full PBKDF2 verifications.
    let verifications = Atomic(0)
    private let entries = Mutex<[String: Entry]>([:])
    /// Serializes reloads, so that an older read cannot overwrite a newer one.
    private let reading = Mutex(())
    private let sentences = Mutex<[String]>([])
    /// A secret that is valid after any token's name, because the agent does not know the real secrets. It never leaves this host.
    private let ownSecret = NamedToken.makeSecret()

    /// - Throws: when the file cannot be used.
    init(_ file: TokenFile) throws(TokenError) {
        self.file = file
        _ = try reload()
    }

    /// Nil without `api.tokens_file`.
    static func open(_ configuration: AgentConfiguration) throws(AgentError) -> TokenRegistry? {
        guard let path = configuration.api.tokensFile else { return nil }
        do throws(TokenError) { return try TokenRegistry(TokenFile(path: path)) } catch {
            throw .configuration(key: "api.tokens_file", reason: error.description)
        }
    }

    func bearer(of token: String) -> TokenBearer? {
        let bytes = Array(token.utf8)
        guard let dot = bytes.firstIndex(of: UInt8(ascii: ".")) else { return nil }
        // Hash before the name lookup, so that an unknown name takes just as long.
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

    /// A token with which the agent's own components call its API with a named token's rights. It is valid while that name exists.
    func ownToken(as name: String) -> String { "\(name).\(ownSecret)" }

    var names: [String] { entries.withLock { $0.keys.sorted() } }

    /// Sorted by name.
    var rights: [Rights] { entries.withLock { $0.values.map(\.token.rights) }.sorted { $0.name < $1.name } }

    /// Health problems to report.
    var problems: [String] { sentences.withLock { $0 } }

    /// Reloads the file, and ends the streams of tokens that have lost rights.
    ///
    /// - Returns: a summary of the changes.
    /// - Throws: if the file is invalid. The previous tokens then remain valid.
    func reload() throws(TokenError) -> String {
        try reading.withLock { (_) throws(TokenError) -> String in
            var found: [String] = []
            defer { sentences.withLock { [found] in $0 = found } }
            if file.isWrittenByAll {
                found.append("\(file.path) is world-writable, so any local user can add a token: chmod 600 \(file.path)")
            }
            do throws(TokenError) { return take(try file.tokens()) } catch {
                found.append("\(error); the previous tokens remain valid until you fix the file and run `patina reload`")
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
    /// With named tokens but no shared token, the agent generates a private shared token. Its templates and the Consul sync use it to call
    /// the API, and every listener then sees that a token is required.
    var withOwnToken: AgentConfiguration {
        var configuration = self
        if api.tokensFile != nil, api.bearerToken == nil { configuration.api.bearerToken = NamedToken.makeSecret() }
        return configuration
    }
}
