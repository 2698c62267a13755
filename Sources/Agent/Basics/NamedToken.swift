import PatinaAccess
import PatinaStore

/// What is kept of a named token. The token itself is its name, a dot, and a secret of 192 random bits in hexadecimal.
///
/// The salt of its verifier is no number of its own, but a hash of the token. So one hash tells a wrong token from the right one, and
/// nobody who lacks the token can make the agent run the thousands that a verifier takes. SCRAM shows the salt to everybody, which is safe
/// only because the secret cannot be guessed: that is why nobody may choose one.
struct NamedToken: Hashable, Sendable {
    enum Limits {
        /// As for PostgreSQL's users.
        static let nameBytes = 63
        /// Of one right.
        static let tables = 1_000
        static let tableBytes = 255
    }

    private static let secretBytes = 24
    /// Of the hash in the salt.
    private static let printBytes = 18
    /// Before the hash: by this a verifier is known whose salt is such a one.
    private static let saltMark = Array("patina".utf8)

    let rights: Rights
    let verifier: ScramVerifier

    var name: String { rights.name }

    /// Nil for a verifier that was made otherwise than here.
    init?(_ rights: Rights, verifier: ScramVerifier) {
        guard verifier.iterations == ScramVerifier.usualIterations, verifier.salt.starts(with: Self.saltMark),
            verifier.salt.count == Self.saltMark.count + Self.printBytes
        else { return nil }
        self.rights = rights
        self.verifier = verifier
    }

    private init(_ rights: Rights, token: [UInt8]) {
        self.rights = rights
        verifier = ScramVerifier(password: token, salt: Self.salt(of: token))
    }

    /// A new token, and what is kept of it.
    static func make(_ rights: Rights) -> (token: String, kept: NamedToken) {
        let token = "\(rights.name).\(makeSecret())"
        return (token, NamedToken(rights, token: Array(token.utf8)))
    }

    static func makeSecret() -> String {
        // On Linux this is getrandom(2).
        var random = SystemRandomNumberGenerator()
        return (0..<secretBytes).map { _ in String(0x100 | Int(random.next() as UInt8), radix: 16).dropFirst() }.joined()
    }

    static func salt(of token: [UInt8]) -> [UInt8] { saltMark + Crypto.sha256(token).prefix(printBytes) }

    // MARK: What people write

    /// What is wrong with the name of a token; nil when nothing is.
    static func mistake(inName name: String) -> String? {
        func isLetter(_ byte: UInt8) -> Bool { 0x61...0x7A ~= byte }
        let isGood =
            name.utf8.first.map(isLetter) == true && name.utf8.count <= Limits.nameBytes
            && name.utf8.allSatisfy { isLetter($0) || 0x30...0x39 ~= $0 || "_-".utf8.contains($0) }
        guard !isGood else { return nil }
        return withoutSecrets(
            "'\(name.prefix(200))' is no name of a token: write up to \(Limits.nameBytes) of a to z, digits, _ and -, a letter first")
    }

    /// What is wrong with the tables of a right; nil when nothing is.
    static func mistake(inTables names: [String]) -> String? {
        guard names.count <= Limits.tables else { return "more than \(Limits.tables) tables are named: \"*\" stands for all" }
        for name in names where name != "*" {
            let isPlain = name.unicodeScalars.allSatisfy { $0.properties.generalCategory != .control }
            guard !name.isEmpty, name.utf8.count <= Limits.tableBytes, isPlain else {
                return "the name of a table must have 1 to \(Limits.tableBytes) bytes, and no control characters"
            }
            if name.contains("*") { return "'\(name)' is a pattern: name each table, or all by \"*\"" }
            if name.contains(",") { return "'\(name)' is several names in one: give each by itself" }
            if name.lowercased().hasPrefix("__patina") {
                return "\(name) is one of the node's own tables, which come with the right administer"
            }
        }
        return nil
    }

    /// People paste tokens where names and verifiers belong, and errors go into logs.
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
    /// As the file of tokens and the command line have them.
    var tableRights: [(right: String, tables: [String])] {
        [("read", read.listing), ("write", write.listing), ("follow", follow.listing)]
    }
}
