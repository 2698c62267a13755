/// A wrong result of older SQLite versions, which Patina does not work around. Only a build with the system's library can have one.
package struct SQLiteDefect: Sendable {
    package let summary: String
    private let setup: [String]
    /// Returns 1 if the library is correct.
    private let query: String

    private static let known = [
        SQLiteDefect(
            summary: "joins on numeric or char(n) values, or with COLLATE RTRIM, lose rows",
            setup: ["CREATE TABLE t (v TEXT COLLATE RTRIM)", "INSERT INTO t VALUES ('a'), ('b ')"],
            query: "SELECT count(*) = 2 FROM t CROSS JOIN t AS u ON u.v = t.v || '   '"),
        SQLiteDefect(
            summary: "expressions in RETURNING treat NULL as not NULL, and compare texts as numbers",
            setup: ["CREATE TABLE t (id INTEGER PRIMARY KEY NOT NULL, name TEXT, done TEXT)"],
            query: "INSERT INTO t (name) VALUES ('007') RETURNING done IS NULL AND name <> '7'"),
        SQLiteDefect(
            summary: "min, max, bool_and and bool_or ignore FILTER in a moving window frame", setup: [],
            query: "SELECT max(m) FROM (SELECT max(column1) FILTER (WHERE column1 < 2) OVER (ROWS 1 PRECEDING) AS m FROM (VALUES (1), (2)))"
        ),
    ]

    /// The defects of the library in use. They are tested, because distributions patch SQLite without changing its version.
    package static func present() throws(StoreError) -> [SQLiteDefect] {
        var found: [SQLiteDefect] = []
        for defect in known {
            let connection = try Connection.unguarded()
            defer { connection.close() }
            for sql in defect.setup { try connection.execute(sql) }
            if try connection.integer(defect.query) != 1 { found.append(defect) }
        }
        return found
    }
}
