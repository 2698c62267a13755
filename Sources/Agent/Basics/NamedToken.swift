import PatinaAccess
import PatinaStore

/// The stored form of a named token: its rights and a SCRAM verifier. The token itself is its name, a dot, and 192 random bits in
/// hexadecimal.
///
/// The verifier's salt is a hash of the token rather than a random number. One hash therefore rejects a wrong token, and a client without
/// the token cannot make the agent run thousands of PBKDF2 iterations. SCRAM reveals the salt, which is safe only because the secret cannot
/// be guessed; that is why users cannot choose it.
struct NamedToken: Hashable, Sendable {
    enum Limits {
        /// The same limit as for PostgreSQL's user names.
        static let nameBytes = 63
        /// The maximum number of tables that one right may list.
        static let tables = 1_000
        static let tableBytes = 255
    }

    private static let secretBytes = 24
    /// The length of the hash in the salt.
    private static let printBytes = 18
    /// The prefix that marks a salt as derived from its token.
    private static let saltMark = Array("patina".utf8)

    let rights: Rights
    let verifier: ScramVerifier
    /// In milliseconds since 1970; nil if the token never expires.
    var expires: Int64?
    /// A second verifier of this secret, with the salt of the secret that it replaced. A SCRAM server sends one salt before it can tell
    /// which secret the client has, so secrets that overlap must share it.
    var sharedSaltVerifier: ScramVerifier?

    var name: String { rights.name }
    var scramVerifier: ScramVerifier { sharedSaltVerifier ?? verifier }

    func isExpired(at now: Int64) -> Bool { expires.map { $0 <= now } ?? false }

    /// Whether a text has the form of a named token.
    static func isWellFormed(_ token: String) -> Bool {
        let parts = token.split(separator: ".", maxSplits: 1)
        return parts.count == 2 && parts[1].utf8.count == 2 * secretBytes && parts[1].allSatisfy(\.isHexDigit)
    }

    /// Returns nil for a verifier that Patina did not create.
    init?(_ rights: Rights, verifier: ScramVerifier) {
        guard verifier.iterations == ScramVerifier.defaultIterations, verifier.salt.starts(with: Self.saltMark),
            verifier.salt.count == Self.saltMark.count + Self.printBytes
        else { return nil }
        self.rights = rights
        self.verifier = verifier
    }

    private init(_ rights: Rights, token: [UInt8]) {
        self.rights = rights
        verifier = ScramVerifier(password: token, salt: Self.salt(of: token))
    }

    /// Creates a token and its stored form.
    static func make(_ rights: Rights, expires: Int64? = nil, replacing old: NamedToken? = nil) -> (token: String, kept: NamedToken) {
        let token = "\(rights.name).\(makeSecret())"
        var kept = NamedToken(rights, token: Array(token.utf8))
        kept.expires = expires
        kept.sharedSaltVerifier = old.map { ScramVerifier(password: Array(token.utf8), salt: $0.scramVerifier.salt) }
        return (token, kept)
    }

    /// Adds a stored `sharedSaltVerifier`. One that Patina did not create is ignored, because the secret works without it.
    func sharingSalt(by text: String?) -> NamedToken {
        var token = self
        token.sharedSaltVerifier = text.flatMap { ScramVerifier($0) }.flatMap { NamedToken(rights, verifier: $0) }?.verifier
        return token
    }

    static func makeSecret() -> String {
        // On Linux this is getrandom(2).
        var random = SystemRandomNumberGenerator()
        return (0..<secretBytes).map { _ in String(0x100 | Int(random.next() as UInt8), radix: 16).dropFirst() }.joined()
    }

    static func salt(of token: [UInt8]) -> [UInt8] { saltMark + Crypto.sha256(token).prefix(printBytes) }

    // MARK: Parsing values

    /// Why a token name is invalid, or nil if it is valid.
    static func problem(inName name: String) -> String? {
        func isLetter(_ byte: UInt8) -> Bool { 0x61...0x7A ~= byte }
        let isGood =
            name.utf8.first.map(isLetter) == true && name.utf8.count <= Limits.nameBytes
            && name.utf8.allSatisfy { isLetter($0) || 0x30...0x39 ~= $0 || "_-".utf8.contains($0) }
        guard !isGood else { return nil }
        return withoutSecrets(
            "'\(name.prefix(200))' is not a valid token name: use up to \(Limits.nameBytes) characters of a-z, 0-9, _ and -, "
                + "starting with a letter")
    }

    /// Why a right's list of tables is invalid, or nil if it is valid.
    static func problem(inTables names: [String]) -> String? {
        guard names.count <= Limits.tables else { return "more than \(Limits.tables) tables are listed: use \"*\" for all tables" }
        for name in names where name != "*" {
            let isPlain = name.unicodeScalars.allSatisfy { $0.properties.generalCategory != .control }
            guard !name.isEmpty, name.utf8.count <= Limits.tableBytes, isPlain else {
                return "a table name must have 1 to \(Limits.tableBytes) bytes and no control characters"
            }
            if name.contains("*") { return "'\(name)' is a pattern: list each table, or use \"*\" for all" }
            if name.contains(",") { return "'\(name)' contains several names: list each one separately" }
            if name.lowercased().hasPrefix("__patina") {
                return "\(name) is an internal table, which requires the right administer"
            }
        }
        return nil
    }

    /// Masks anything that looks like a secret. Users paste tokens in the wrong places, and errors end up in logs.
    static func withoutSecrets(_ text: String) -> String {
        var (result, run) = ("", "")
        for character in text + " " {
            if character.isHexDigit {
                run.append(character)
            } else {
                result += (run.count >= secretBytes ? "…" : run) + String(character)
                run = ""
            }
        }
        return String(result.dropLast())
    }
}

extension Rights {
    /// The rights as the token file and the command line spell them.
    var tableRights: [(right: String, tables: [String])] {
        [("read", read.listing), ("write", write.listing), ("follow", follow.listing)]
    }
}
