/// Separates a migration from the section of its file that reverses it.
package enum MigrationText {
    private enum Marker { case up, down }

    private static let forwardWords = ["up", "ups", "upgrade", "forward"]
    private static let reverseWords = ["down", "downs", "downgrade", "undo", "rollback", "revert", "reverse", "backward"]
    /// Names of files and folders also have these.
    private static let (forwardNames, reverseNames) = (["u", "do"], ["d", "downgrades", "rollbacks", "reverts"])
    /// The words that may accompany a direction in a heading. Any other word makes it prose.
    private static let headingWords = [
        "migration", "migrations", "migrate", "section", "script", "sql", "statements", "part", "step", "changes", "begin", "start",
        "below", "here", "instructions", "plan", "procedure", "steps", "commands", "queries", "code", "manual", "manually",
    ]

    /// The comments with which tools are told not to wrap a file in a transaction. The first also stands for the other ways to say it.
    private static let unwrappingDirectives = [
        "no-transaction", "no_transaction", "+goose no transaction", "disable-tx", "disable-transaction", "atlas:txmode none",
        "morph:nontransactional", "transactional:false", "intransaction:false", "intransaction=false",
    ]
    private static let unwrappingLine = "-- \(unwrappingDirectives[0])\n"

    /// The up part of a file. If its tool's settings beside it turn the transaction off, a comment says so.
    static func read(_ path: String) throws(FileAccess.Failure) -> (text: String, up: String) {
        let text = try FileAccess.read(path)
        let folder = String(path.dropLast(path.reversed().prefix { $0 != "/" }.count))
        // Flyway's and Diesel's.
        let settings = [(path + ".conf", "executeintransaction"), (folder + "metadata.toml", "run_in_transaction")]
        var prefix = ""
        for (file, key) in settings where !FileAccess.isMissing(file) {
            for line in try FileAccess.read(file).lowercased().split(whereSeparator: \.isNewline) {
                let words = words(of: String(line.prefix { $0 != "#" }))
                if words.contains(key), words.last != "true" { prefix = unwrappingLine }
            }
        }
        return (text, prefix + (try upPart(of: text)))
    }

    /// Whether each statement is a transaction of its own, unless it follows a BEGIN.
    static func isUnwrapped(_ text: String) -> Bool {
        text.split(whereSeparator: \.isNewline).contains { line in
            guard let comment = comment(in: String(line))?.replacing(": ", with: ":") else { return false }
            return unwrappingDirectives.contains { comment.contains($0) }
        }
    }

    /// The text without the markers of known tools, and without the sections that they mark as down.
    ///
    /// - Throws: if a file without such markers has a comment that may begin a down section.
    package static func upPart(of text: String) throws(FileAccess.Failure) -> String {
        let lines = text.split(omittingEmptySubsequences: false, whereSeparator: \.isNewline).map {
            String($0 + text[$0.endIndex...].prefix(1))
        }
        if lines.contains(where: { marker(in: $0) != nil }) { return markedPart(of: lines) }
        let up = lines.prefix(plainDownHeading(in: lines) ?? lines.count).joined()
        if let (number, comment) = possibleDownHeading(in: up) {
            throw .init(
                reason: "line \(number), \"\(comment)\", may begin a down section: if it does, write \"-- migrate:down\" above it, "
                    + "and otherwise write \"-- migrate:up\" at the top of the file")
        }
        return up
    }

    /// The words of a path without those for a direction, and whether one of those means down.
    static func direction(ofPath path: String) -> (rest: [Substring], isDown: Bool) {
        let words = path.lowercased().split { !$0.isLetter && !$0.isNumber }
        let (forward, reverse) = (forwardWords + forwardNames, reverseWords + reverseNames)
        return (words.filter { !(forward + reverse).contains(String($0)) }, words.contains { reverse.contains(String($0)) })
    }

    // MARK: Known markers

    /// A comment line in lower case, without its leading signs and surrounding spaces. Play also writes comments with `#`.
    private static func comment(in line: String) -> String? {
        let start = line.drop(while: \.isWhitespace)
        guard start.hasPrefix("--") || start.hasPrefix("#") else { return nil }
        return start.drop { "-#".contains($0) || $0.isWhitespace }.lowercased().split(whereSeparator: \.isWhitespace).joined(separator: " ")
    }

    /// The markers of dbmate, goose, sql-migrate, rambler, Play, MyBatis and tern, which no prose resembles.
    private static func marker(in line: String) -> Marker? {
        guard let comment = comment(in: line)?.replacing(": ", with: ":") else { return nil }
        func begins(_ markers: String...) -> Bool { markers.contains { (comment + " ").hasPrefix($0 + " ") } }
        if begins("migrate:up", "+goose up", "+migrate up", "rambler up", "!ups") { return .up }
        if begins("migrate:down", "+goose down", "+migrate down", "rambler down", "!downs") { return .down }
        return begins("//@undo", "// @undo", "create above / drop below") ? .down : nil
    }

    private static func markedPart(of lines: [String]) -> String {
        let hasHashComments = lines.contains { $0.hasPrefix("#") && marker(in: $0) != nil }
        var (result, isUp) = ("", true)
        for line in lines {
            if let marker = marker(in: line) {
                isUp = marker == .up
                if isUp, ["transaction:false", "notransaction"].contains(where: line.lowercased().contains) {
                    result += unwrappingLine
                }
            } else if isUp, !(hasHashComments && line.hasPrefix("#")) {
                result += line
            }
        }
        return result
    }

    /// The index of `-- Down Migration` (node-pg-migrate) or `-- Down`, if the statements before it begin with the matching heading.
    private static func plainDownHeading(in lines: [String]) -> Int? {
        let comments = lines.map { comment(in: $0).map(words) }
        guard let first = lines.indices.first(where: { comments[$0] == nil && !lines[$0].allSatisfy(\.isWhitespace) }) else {
            return nil
        }
        for rest in [["migration"], []] where comments[..<first].contains(["up"] + rest) {
            if let index = comments[first...].firstIndex(of: ["down"] + rest) { return index }
        }
        return nil
    }

    // MARK: Unknown markers

    /// A heading that says down and has statements below it. Above the first statement, it is the file's title unless another says up.
    private static func possibleDownHeading(in text: String) -> (line: Int, comment: String)? {
        let bytes = Array(text.utf8)
        let comments = ScenarioDialect.commentsBeforeStatements(in: bytes).map {
            (start: $0.lowerBound, text: String(decoding: bytes[$0], as: UTF8.self))
        }
        let hasUp = comments.contains { isHeading($0.text, of: forwardWords) }
        let first = ScenarioDialect.postgres.token(in: bytes, from: 0)?.lowerBound ?? 0
        // The markers of an unknown tool differ only in their direction.
        let forward = comments.map { direction(ofPath: $0.text) }.filter { !$0.isDown }.map(\.rest)
        let found = comments.first { comment in
            let (rest, isDown) = direction(ofPath: comment.text)
            return (hasUp || comment.start > first) && isHeading(comment.text, of: reverseWords)
                || isDown && rest.count == 1 && forward.contains(rest)
        }
        guard let found else { return nil }
        let line = String(decoding: bytes[..<found.start], as: UTF8.self).count(where: \.isNewline) + 1
        return (line, found.text.prefix(80).split(whereSeparator: \.isWhitespace).joined(separator: " "))
    }

    /// Whether a comment is a label such as `== Rollback ==` or `Down: drop it`, or a directive such as `+tool down` or `tool:down`.
    private static func isHeading(_ comment: String, of directions: [String]) -> Bool {
        // With a semicolon, the comment itself holds the statement, like the rollbacks of Liquibase.
        guard !comment.contains(";") else { return false }
        let body = comment.dropFirst(2).drop { "-*=#".contains($0) || $0.isWhitespace }.lowercased().replacing(
            "roll back", with: "rollback")
        let (all, label) = (words(of: body), words(of: String(body.replacing(" - ", with: ":").prefix { !":(,".contains($0) })))
        if label.contains(where: directions.contains), label.allSatisfy((directions + headingWords).contains) { return true }
        guard let place = all.firstIndex(where: directions.contains) else { return false }
        if place == 0, all.dropFirst().first == "migration" { return true }
        if all.count <= 3, let sign = body.first, "+@!/[<{$%".contains(sign) { return true }
        return all.count == 2 && place == 1 && body.contains { ":=!".contains($0) }
    }

    private static func words(of text: String) -> [String] { text.split { !$0.isLetter && $0 != "_" }.map(String.init) }
}
