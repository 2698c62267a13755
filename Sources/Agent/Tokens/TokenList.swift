import PatinaAccess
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
    private static let keys = ["verifier", "read", "write", "follow", "administer"]
    private static let heading =
        "# Named tokens of Patina (api.tokens_file): `patina token create` adds one, `patina reload` reads changes.\n"

    let text: String
    let tokens: [NamedToken]
    /// The path of the file, for messages.
    private let file: String

    init(_ text: String, file: String) throws(TokenError) {
        self.text = text
        self.file = file
        do throws(ParseError) { tokens = try Self.tokens(in: text) } catch {
            throw TokenError("\(file):\(error.line): \(NamedToken.withoutSecrets(error.reason))")
        }
    }

    // MARK: Reading

    private struct ParseError: Error {
        let line: Int
        let reason: String

        init(_ line: Int, _ reason: String) { (self.line, self.reason) = (line, reason) }
    }

    private static func tokens(in text: String) throws(ParseError) -> [NamedToken] {
        let document: TOMLTable
        do throws(TOMLError) { document = try TOMLParser.parse(text) } catch {
            throw ParseError(error.line, "invalid TOML: \(error.reason)")
        }
        var tokens: [NamedToken] = []
        for section in document.entries {
            guard section.key == "token", case .table(let table) = section.value else {
                throw ParseError(section.line, "unexpected key \(section.key): each token must be a table [token.NAME]")
            }
            guard table.entries.count <= tokenLimit else { throw ParseError(section.line, "there are more than \(tokenLimit) tokens") }
            for entry in table.entries { tokens.append(try token(entry)) }
        }
        return tokens
    }

    private static func token(_ entry: TOMLTable.Entry) throws(ParseError) -> NamedToken {
        if let reason = NamedToken.problem(inName: entry.key) { throw ParseError(entry.line, reason) }
        guard case .table(let table) = entry.value else { throw ParseError(entry.line, "\(entry.key) must be inside a table [token.NAME]") }
        var rights = Rights(name: entry.key)
        var verifier: (value: ScramVerifier?, line: Int)?
        for field in table.entries {
            switch (field.key, field.value) {
            case ("verifier", .string(let text)): verifier = (ScramVerifier(text), field.line)
            case ("verifier", _): verifier = (nil, field.line)
            case ("read", _): rights.read = try tables(field)
            case ("write", _): rights.write = try tables(field)
            case ("follow", _): rights.follow = try tables(field)
            case ("administer", .boolean(let administers)): rights.administers = administers
            case ("administer", _): throw ParseError(field.line, "administer must be true or false, without quotes")
            default:
                let hint = Spelling.nearest(to: field.key, among: keys).map { "did you mean \($0)?" }
                throw ParseError(field.line, "unknown key \(field.key): \(hint ?? "a token has \(keys.joined(separator: ", "))")")
            }
        }
        let advice = "remove the token from this file, and recreate it with `patina token create`"
        guard let verifier else { throw ParseError(entry.line, "the token \(entry.key) has no verifier: \(advice)") }
        guard let token = verifier.value.flatMap({ NamedToken(rights, verifier: $0) }) else {
            let cause = verifier.value == nil ? "is damaged" : "was not created by Patina"
            throw ParseError(verifier.line, "the verifier of \(entry.key) \(cause): \(advice)")
        }
        return token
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
        return try having(tokens + [token], preferably: before + Self.table(token))
    }

    func removing(_ name: String) throws(TokenError) -> TokenList {
        guard tokens.contains(where: { $0.name == name }) else {
            throw TokenError("\(file) has no token \(NamedToken.withoutSecrets(name)): `patina token list` shows its tokens")
        }
        var lines = text.split(separator: "\n", omittingEmptySubsequences: false)
        let code = lines.map { line in line.prefix { $0 != "#" }.filter { !$0.isWhitespace && $0 != "\"" } }
        if var first = code.firstIndex(of: "[token.\(name)]") {
            let next = code[(first + 1)...].firstIndex { $0.hasPrefix("[") } ?? code.count
            let last = code[..<next].lastIndex { !$0.isEmpty } ?? first
            // Also remove the comments directly above it, and the blank line before those.
            while first > 1, code[first - 1].isEmpty, !lines[first - 1].isEmpty { first -= 1 }
            if first > 0, lines[first - 1].isEmpty { first -= 1 }
            lines.removeSubrange(first...last)
        }
        return try having(tokens.filter { $0.name != name }, preferably: lines.joined(separator: "\n"))
    }

    /// Prefers the edited text, which preserves comments and layout. If that does not parse to the wanted tokens, the file is regenerated.
    private func having(_ wanted: [NamedToken], preferably text: String) throws(TokenError) -> TokenList {
        if let list = try? TokenList(text, file: file), list.tokens == wanted { return list }
        return try TokenList(Self.heading + wanted.map(Self.table).joined(), file: file)
    }

    private static func table(_ token: NamedToken) -> String {
        var lines = ["", "[token.\(token.name)]", "verifier = \"\(token.verifier)\""]
        for (right, tables) in token.rights.tableRights where !tables.isEmpty {
            lines.append("\(right) = [\(tables.map { TOMLText.quote($0) }.joined(separator: ", "))]")
        }
        if token.rights.administers { lines.append("administer = true") }
        return lines.joined(separator: "\n") + "\n"
    }
}
