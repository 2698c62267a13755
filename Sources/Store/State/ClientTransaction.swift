import PatinaCore

/// What decides whether a client's open transaction on the shared schema is a migration, and which tables it has used.
struct ClientTransaction {
    /// A transaction with more statements counts as having read all tables.
    private static let textLimit = 4_096

    let terms: MigrationTerms
    /// Its client has seen no result, so it can be rolled back and run again.
    var mayRestart: Bool
    /// The folded names of the tables that it had read before it got the writer, and the number of commits before the first such read.
    var earlierReads: (tables: BytewiseSet, since: UInt64)?
    var isMigration = false
    /// Its statements other than DDL; nil if there are too many.
    private(set) var texts: [String]? = []

    init(terms: MigrationTerms, mayRestart: Bool) { (self.terms, self.mayRestart) = (terms, mayRestart) }

    mutating func note(_ sql: String) {
        if texts?.last?.utf8.elementsEqual(sql.utf8) == true { return }
        if texts?.count == Self.textLimit { texts = nil } else { texts?.append(sql) }
    }
}
