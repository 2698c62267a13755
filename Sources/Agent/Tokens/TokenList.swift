import PatinaAccess
import PatinaProtocol
import PatinaStore
import PatinaTOML

/// Why tokens cannot be read or changed, and how to fix it. It never contains a secret.
package struct TokenError: Error, Hashable, Sendable, CustomStringConvertible {
    package let description: String

    init(_ description: String) { self.description = description }
}

/// The parsed content of a token file. Unknown keys are errors, because one could be a restriction that the operator believes to be in
/// effect.
///
/// ```toml
/// [token.web]
/// verifier = "SCRAM-SHA-256$4096:…"
/// read = ["notes"]
/// ```
struct TokenList: Sendable {
    static let tokenLimit = 1_000
    private static let keys = [
        "verifier", "read", "write", "follow", "administer", "schema", "expires", "previous_verifier", "previous_expires",
    ]
    private static let heading =
        "# Named tokens of Patina (api.tokens_file): `patina token create` adds one, `patina reload` reads changes.\n"

    let text: String
    let tokens: [NamedToken]
    /// The secrets that rotations have replaced, at most one for each token. Each has an expiry.
    let replaced: [NamedToken]
    /// The path of the file, for messages.
    private let file: String

    init(_ text: String, file: String) throws(TokenError) {
        self.text = text
        self.file = file
        do throws(ParseError) {
            let all = try Self.tokens(in: text)
            let shared = Self.sharedSaltVerifiers(in: text)
            tokens = all.map(\.current).map { $0.sharingSalt(by: shared[Self.fingerprint($0)]) }
            replaced = all.compactMap(\.previous).map { $0.sharingSalt(by: shared[Self.fingerprint($0)]) }
        } catch {
            throw TokenError("\(file):\(error.line): \(NamedToken.withoutSecrets(error.reason))")
        }
    }

    // MARK: Reading

    private typealias Secrets = (current: NamedToken, previous: NamedToken?)

    private struct ParseError: Error {
        let line: Int
        let reason: String

        init(_ line: Int, _ reason: String) { (self.line, self.reason) = (line, reason) }
    }

    /// Earlier releases reject unknown keys, and hosts may share one file, so a `sharedSaltVerifier` is stored in a comment:
    /// `# postgres FINGERPRINT VERIFIER`. Returns these verifiers by fingerprint.
    private static func sharedSaltVerifiers(in text: String) -> [String: String] {
        var all: [String: String] = [:]
        for line in text.split(whereSeparator: \.isNewline) {
            let words = line.drop { $0 != "#" }.split(separator: " ", maxSplits: 4)
            if words.count >= 4, words[1] == "postgres" { all[String(words[2])] = String(words[3]) }
        }
        return all
    }

    /// Ties such a comment to its secret, so that one left behind by a manual edit keeps no old secret valid.
    private static func fingerprint(_ token: NamedToken) -> String { hexadecimalString(token.verifier.storedKey.prefix(8)) }

    private static func tokens(in text: String) throws(ParseError) -> [Secrets] {
        let document: TOMLTable
        do throws(TOMLError) { document = try TOMLParser.parse(text) } catch {
            throw ParseError(error.line, "invalid TOML: \(error.reason)")
        }
        var tokens: [Secrets] = []
        for section in document.entries {
            guard section.key == "token", case .table(let table) = section.value else {
                throw ParseError(section.line, "unexpected key \(section.key): each token must be a table [token.NAME]")
            }
            guard table.entries.count <= tokenLimit else { throw ParseError(section.line, "there are more than \(tokenLimit) tokens") }
            for entry in table.entries { tokens.append(try token(entry)) }
        }
        return tokens
    }

    private static func token(_ entry: TOMLTable.Entry) throws(ParseError) -> Secrets {
        if let reason = NamedToken.problem(inName: entry.key) { throw ParseError(entry.line, reason) }
        guard case .table(let table) = entry.value else { throw ParseError(entry.line, "\(entry.key) must be inside a table [token.NAME]") }
        var rights = Rights(name: entry.key)
        var verifiers: [String: TOMLTable.Entry] = [:]
        var times: [String: Int64] = [:]
        for field in table.entries {
            switch (field.key, field.value) {
            case ("verifier", _), ("previous_verifier", _): verifiers[field.key] = field
            case ("expires", _), ("previous_expires", _): times[field.key] = try time(field)
            case ("read", _): rights.read = try tables(field)
            case ("write", _): rights.write = try tables(field)
            case ("follow", _): rights.follow = try tables(field)
            case ("administer", .boolean(let administers)): rights.administers = administers
            case ("schema", .boolean(let changesSchema)): rights.changesSchema = changesSchema
            case ("administer", _), ("schema", _): throw ParseError(field.line, "\(field.key) must be true or false, without quotes")
            default:
                let hint = Spelling.nearest(to: field.key, among: keys).map { "did you mean \($0)?" }
                throw ParseError(field.line, "unknown key \(field.key): \(hint ?? "a token has \(keys.joined(separator: ", "))")")
            }
        }
        let advice = "remove the token from this file, and recreate it with `patina token create`"
        func secret(_ field: TOMLTable.Entry, expires: Int64?) throws(ParseError) -> NamedToken {
            let verifier: ScramVerifier? = if case .string(let text) = field.value { ScramVerifier(text) } else { nil }
            guard var token = verifier.flatMap({ NamedToken(rights, verifier: $0) }) else {
                let cause = verifier == nil ? "is damaged" : "was not created by Patina"
                throw ParseError(field.line, "the \(field.key) of \(entry.key) \(cause): \(advice)")
            }
            token.expires = expires
            return token
        }
        guard let verifier = verifiers["verifier"] else {
            throw ParseError(entry.line, "the token \(entry.key) has no verifier: \(advice)")
        }
        let current = try secret(verifier, expires: times["expires"])
        guard let previous = verifiers["previous_verifier"] else { return (current, nil) }
        guard let end = times["previous_expires"] else { throw ParseError(previous.line, "previous_verifier needs previous_expires") }
        return (current, try secret(previous, expires: end))
    }

    private static func time(_ field: TOMLTable.Entry) throws(ParseError) -> Int64 {
        switch field.value {
        case .dateTime(let text), .string(let text): if let time = TokenTime.parse(text) { return time }
        default: break
        }
        throw ParseError(field.line, "\(field.key) must be a time in UTC, such as 2030-01-31T12:00:00Z")
    }

    private static func tables(_ field: TOMLTable.Entry) throws(ParseError) -> Rights.Tables {
        let values = if case .array(let elements) = field.value { elements } else { [field.value] }
        var names: [String] = []
        for value in values {
            guard case .string(let name) = value else {
                throw ParseError(field.line, "\(field.key) must be a list of tables such as [\"notes\", \"users\"], or [\"*\"] for all")
            }
            names.append(name)
        }
        if let reason = NamedToken.problem(inTables: names) { throw ParseError(field.line, "\(field.key): \(reason)") }
        return Rights.Tables(listing: names)
    }

    // MARK: Changing

    func adding(_ token: NamedToken) throws(TokenError) -> TokenList {
        guard !tokens.contains(where: { $0.name == token.name }) else {
            throw TokenError("\(file) already has a token \(token.name): choose another name, or revoke that token first")
        }
        guard tokens.count < Self.tokenLimit else { throw TokenError("\(file) already has the maximum of \(Self.tokenLimit) tokens") }
        let before = text.isEmpty ? Self.heading : text.hasSuffix("\n") ? text : text + "\n"
        return try having(tokens + [token], replaced, preferably: before + Self.table(token, nil))
    }

    /// Gives a token a new secret. The old one stays valid for `overlap` seconds.
    func rotating(_ name: String, ttl: Int64?, overlap: Int64, now: Int64) throws(TokenError) -> (
        list: TokenList, token: String, kept: NamedToken
    ) {
        var old = try token(named: name)
        guard old.expires == nil || ttl != nil else {
            throw TokenError("the token \(name) has an expiry: give its new lifetime with --ttl")
        }
        if overlap > 0, let end = replaced.first(where: { $0.name == name })?.expires, end > now {
            throw TokenError(
                "the previous secret of \(name) is valid until \(TokenTime.text(end)), and the file keeps only one: rotate after that, or "
                    + "end both secrets now with --overlap 0s")
        }
        old.expires = min(old.expires ?? .max, TokenTime.after(overlap, from: now))
        let previous = overlap == 0 || old.isExpired(at: now) ? nil : old
        let (token, new) = NamedToken.make(old.rights, expires: ttl.map { TokenTime.after($0, from: now) }, replacing: previous)
        // Replace the lines of the secrets where they are, to preserve the comments.
        var (lines, isInside) = ([String](), false)
        for line in text.split(separator: "\n", omittingEmptySubsequences: false) {
            let code = Self.code(of: line)
            if code.hasPrefix("[") { isInside = code == "[token.\(name)]" }
            let key = isInside ? String(code.prefix { $0 != "=" }) : ""
            if key == "verifier" { lines += Self.secretLines(new, previous) }
            if !key.hasSuffix("verifier"), !key.hasSuffix("expires") { lines.append(String(line)) }
        }
        let wanted = tokens.map { $0.name == name ? new : $0 }
        let others = replaced.filter { $0.name != name } + (previous.map { [$0] } ?? [])
        return (try having(wanted, others, preferably: lines.joined(separator: "\n")), token, new)
    }

    private func token(named name: String) throws(TokenError) -> NamedToken {
        guard let token = tokens.first(where: { $0.name == name }) else {
            throw TokenError("\(file) has no token \(NamedToken.withoutSecrets(name)): `patina token list` shows its tokens")
        }
        return token
    }

    /// A line without its comment, spaces and quotes.
    private static func code(of line: Substring) -> String { String(line.prefix { $0 != "#" }.filter { !$0.isWhitespace && $0 != "\"" }) }

    func removing(_ name: String) throws(TokenError) -> TokenList {
        _ = try token(named: name)
        var lines = text.split(separator: "\n", omittingEmptySubsequences: false)
        let code = lines.map(Self.code(of:))
        if var first = code.firstIndex(of: "[token.\(name)]") {
            let next = code[(first + 1)...].firstIndex { $0.hasPrefix("[") } ?? code.count
            let last = code[..<next].lastIndex { !$0.isEmpty } ?? first
            // Also remove the comments directly above it, and the blank line before those.
            while first > 1, code[first - 1].isEmpty, !lines[first - 1].isEmpty { first -= 1 }
            if first > 0, lines[first - 1].isEmpty { first -= 1 }
            lines.removeSubrange(first...last)
        }
        return try having(tokens.filter { $0.name != name }, replaced.filter { $0.name != name }, preferably: lines.joined(separator: "\n"))
    }

    /// Prefers the edited text, which preserves comments and layout. If that does not parse to the wanted tokens, the file is regenerated.
    private func having(_ wanted: [NamedToken], _ replaced: [NamedToken], preferably text: String) throws(TokenError) -> TokenList {
        if let list = try? TokenList(text, file: file), list.tokens == wanted, Set(list.replaced) == Set(replaced) { return list }
        let tables = wanted.map { token in Self.table(token, replaced.first { $0.name == token.name }) }
        return try TokenList(Self.heading + tables.joined(), file: file)
    }

    private static func secretLines(_ token: NamedToken, _ previous: NamedToken?) -> [String] {
        var lines: [String] = []
        for (prefix, secret) in [("", Optional(token)), ("previous_", previous)] {
            guard let secret else { continue }
            let comment = secret.sharedSaltVerifier.map { " # postgres \(fingerprint(secret)) \($0)" } ?? ""
            lines.append("\(prefix)verifier = \"\(secret.verifier)\"\(comment)")
            if let expires = secret.expires { lines.append("\(prefix)expires = \(TokenTime.text(expires))") }
        }
        return lines
    }

    private static func table(_ token: NamedToken, _ previous: NamedToken?) -> String {
        var lines = ["", "[token.\(token.name)]"] + secretLines(token, previous)
        for (right, tables) in token.rights.tableRights where !tables.isEmpty {
            lines.append("\(right) = [\(tables.map { TOMLText.quote($0) }.joined(separator: ", "))]")
        }
        if token.rights.administers { lines.append("administer = true") }
        if token.rights.changesSchema { lines.append("schema = true") }
        return lines.joined(separator: "\n") + "\n"
    }
}
