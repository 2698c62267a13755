import PatinaStore

/// The SQL migrations in a folder, as Flyway, golang-migrate, dbmate, goose, Prisma, Diesel, sqlx and similar tools write them.
package struct MigrationFolder: Sendable {
    package struct Migration: Sendable {
        /// The name of its file or folder, without extensions.
        package let name: String
        /// Numbers of any length, without leading zeros. Empty for Flyway's repeatable migrations, which come last.
        fileprivate let version: [String]
        /// Its path in the folder, and its text without the down part.
        package let file: SchemaFile
        /// Its name, its text or its folder has a tool's conventions beyond a leading number.
        package let isMarked: Bool

        var isRepeatable: Bool { version.isEmpty }
        fileprivate var isBaseline: Bool { name.hasPrefix("B") }

        /// What a client sends to run it, one statement at a time.
        package func clientStatements(in dialect: ScenarioDialect) -> [String] {
            if MigrationFolder.hasSeveralTransactions(file.text, dialect: dialect) { return dialect.parts(in: file.text) }
            let statements = dialect.statements(in: file.text)
            return statements.count > 1 ? ["BEGIN"] + statements + ["COMMIT"] : statements
        }
    }

    private static let (depthMaximum, filesMaximum) = (4, 10_000)
    /// Notes, settings, data, editors' copies and reversals. A tool may run any other file that has a version.
    private static let inertSuffixes = [".md", ".txt", ".conf", ".toml", ".json", ".csv", ".bak", ".orig", "~", ".down.sql"]

    /// In the order in which they run.
    package private(set) var migrations: [Migration] = []
    /// The files that their tool would run, and a scenario does not.
    package private(set) var skipped: [String] = []
    private let root: String
    private var visited = 0
    private var hasDownFiles = false
    private var found: [(name: String, path: String)] = []

    package init(_ path: String) throws(FileAccess.Failure) {
        guard FileAccess.isDirectory(path) else { throw .init(reason: "it is not a readable folder") }
        root = path
        try find(in: "", depth: 0)
        let files = try withoutDownFiles()
        hasDownFiles = hasDownFiles || files.count < found.count
        for (name, path) in files { try add(name, at: path) }
        migrations.sort { left, right in
            if left.version == right.version { return left.file.path < right.file.path }
            if left.version.isEmpty || right.version.isEmpty { return right.version.isEmpty }
            return left.version.lexicographicallyPrecedes(right.version) { ($0.count, $0) < ($1.count, $1) }
        }
        // Flyway starts a new database from its latest baseline.
        if let index = migrations.lastIndex(where: \.isBaseline) {
            let baseline = migrations[index]
            migrations = [baseline] + migrations[index...].filter { $0.version != baseline.version }
        }
        guard !migrations.isEmpty else { throw .init(reason: "it has no migrations, such as 001_users.sql or V1__users.sql") }
    }

    /// The newest versioned migration and the repeatable ones that follow it. The first migration is never among them.
    var newest: ArraySlice<Migration> { migrations[max(1, migrations.lastIndex { !$0.isRepeatable } ?? migrations.count - 1)...] }

    /// Whether a folder has an entry that is named like a migration.
    package static func hasVersions(_ path: String) -> Bool { FileAccess.names(in: path).contains { version(of: $0) != nil } }

    /// True if the name of a file in the folder follows a tool's conventions beyond a leading number.
    package static func hasMarkedNames(_ path: String) -> Bool {
        FileAccess.names(in: path).contains { name in
            name.hasSuffix(".up.sql") || name.hasSuffix(".down.sql") || name.first?.isNumber != true && version(of: name) != nil
        }
    }

    /// The position of the only migration with this name, path or version.
    func index(of word: String) -> Int? {
        let digits = word.hasPrefix("V") ? word.dropFirst() : word[...]
        let version = Self.numbers(digits)
        let found = migrations.indices.filter {
            migrations[$0].name == word || migrations[$0].file.path == word || migrations[$0].version == version
        }
        return found.count == 1 ? found[0] : nil
    }

    func index(ofFile path: String) -> Int? {
        FileAccess.absolute(path).flatMap { wanted in migrations.firstIndex { FileAccess.absolute("\(root)/\($0.file.path)") == wanted } }
    }

    private mutating func find(in folder: String, depth: Int) throws(FileAccess.Failure) {
        for entry in FileAccess.names(in: "\(root)/\(folder)") {
            let (path, lower) = (folder + entry, entry.lowercased())
            visited += 1
            guard visited <= Self.filesMaximum, depth <= Self.depthMaximum else {
                throw .init(reason: "it has more than \(Self.filesMaximum) files or \(Self.depthMaximum) levels of folders")
            }
            if let inner = ["migration.sql", "up.sql"].first(where: { !FileAccess.isMissing("\(root)/\(path)/\($0)") }) {
                found.append((entry, "\(path)/\(inner)"))
            } else if FileAccess.isDirectory("\(root)/\(path)") {
                let before = found.count
                try find(in: path + "/", depth: depth + 1)
                if found.count == before, Self.version(of: entry) != nil, !FileAccess.names(in: "\(root)/\(path)").allSatisfy(Self.isInert)
                {
                    throw Self.unknownKind(at: path)
                }
            } else if lower.hasSuffix(".down.sql") {
                hasDownFiles = true
            } else if lower.hasSuffix(".sql") {
                found.append((String(entry.dropLast(lower.hasSuffix(".up.sql") ? 7 : 4)), path))
            } else if Self.version(of: entry) != nil, !Self.isInert(entry) {
                throw Self.unknownKind(at: path)
            }
        }
    }

    private static func isInert(_ name: String) -> Bool { inertSuffixes.contains(where: name.lowercased().hasSuffix) }

    private static func unknownKind(at path: String) -> FileAccess.Failure {
        .init(reason: "\(path) may be a migration, and only .sql files can run here: use a copy of the folder with its SQL")
    }

    /// Leaves out a file such as `1.undo.sql` or `1_a-down.sql`, whose path differs from another only in the direction.
    private func withoutDownFiles() throws(FileAccess.Failure) -> [(name: String, path: String)] {
        let files = found.map { (file: $0, version: Self.version(of: $0.name), direction: MigrationText.direction(ofPath: $0.path)) }
        var kept: [(name: String, path: String)] = []
        for (file, version, direction) in files {
            // Flyway marks the direction with the first letter instead.
            let mayBeDown = direction.isDown && file.name.first?.isNumber == true
            let twins = mayBeDown ? files.filter { $0.version == version && $0.file.path != file.path } : []
            if twins.contains(where: { !$0.direction.isDown && $0.direction.rest == direction.rest }) { continue }
            if let twin = twins.first {
                throw .init(reason: "\(file.path) may reverse \(twin.file.path): end its name with .down.sql, or give it its own version")
            }
            kept.append(file)
        }
        return kept
    }

    private mutating func add(_ name: String, at path: String) throws(FileAccess.Failure) {
        guard let version = Self.version(of: name) else {
            let isFlywayCallback = ["before", "after"].contains {
                name.hasPrefix($0) && name.dropFirst($0.count).first?.isUppercase == true
            }
            if isFlywayCallback { return skipped.append(path) }
            throw .init(reason: "\(path) has no version, so its order is unknown: name it like 001_users.sql, or move it elsewhere")
        }
        // It only defines functions in PL/pgSQL, which Patina lacks.
        if name.hasSuffix("_diesel_initial_setup") { return skipped.append(path) }
        if name.hasPrefix("V"), let twin = migrations.first(where: { $0.version == version && !$0.isBaseline }) {
            throw .init(reason: "\(twin.file.path) and \(path) have the same version")
        }
        // Flyway's undo migrations.
        guard !name.hasPrefix("U") else { return }
        let (text, up): (String, String)
        do {
            (text, up) = try MigrationText.read("\(root)/\(path)")
        } catch {
            throw .init(reason: "\(path): \(error.reason)")
        }
        let isMarked = up != text || path != name + ".sql" || name.first?.isNumber != true || hasDownFiles
        migrations.append(Migration(name: name, version: version, file: SchemaFile(path: path, text: up), isMarked: isMarked))
    }

    private static func version(of name: String) -> [String]? {
        if name.hasPrefix("R__") { return [] }
        if let first = name.first, "VUB".contains(first) { return name.dropFirst().split(separator: "__").first.flatMap(numbers) }
        return numbers(name.prefix { $0 != "_" }) ?? numbers(name.prefix(while: \.isNumber))
    }

    private static func numbers(_ text: Substring) -> [String]? {
        // Diesel writes a time with three hyphens, and may add a counter.
        let pieces = text.split(separator: "-").map(String.init)
        let dotted: String = ([pieces.prefix(4).joined()] + pieces.dropFirst(4)).joined(separator: ".")
        let parts = dotted.split { $0 == "." || $0 == "_" }
        guard !parts.isEmpty, parts.joined().allSatisfy({ $0.isASCII && $0.isNumber }) else { return nil }
        return parts.map { String($0.drop { $0 == "0" }) }
    }

    /// The statements of each transaction in which the tool would run the up part. Other clients can write between those.
    static func transactions(in text: String, dialect: ScenarioDialect) -> [[String]] {
        let isUnwrapped = MigrationText.isUnwrapped(text)
        return dialect.parts(in: text).split(whereSeparator: dialect.commits).flatMap { group -> [[String]] in
            let alone = isUnwrapped ? group.prefix { !dialect.begins($0) } : []
            let together = group.dropFirst(alone.count).filter { !dialect.begins($0) }
            return alone.map { [$0] } + (together.isEmpty ? [] : [together])
        }
    }

    static func hasSeveralTransactions(_ text: String, dialect: ScenarioDialect) -> Bool {
        transactions(in: text, dialect: dialect).count > 1
    }
}
