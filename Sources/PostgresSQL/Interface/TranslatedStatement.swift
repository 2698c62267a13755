import PatinaPostgresTypes

/// A statement in SQLite's dialect, with what a client needs to know about it. It can be executed any number of times.
package struct TranslatedStatement: Sendable {
    package enum Command: Sendable { case select, insert, update, delete, truncate }

    /// A column of the result, as RowDescription reports it.
    package struct Column: Hashable, Sendable {
        package var name: String
        package var type: PostgresType
        package var tableOID: UInt32 = 0
        package var number = 0

        package init(name: String, type: PostgresType, tableOID: UInt32 = 0, number: Int = 0) {
            (self.name, self.type, self.tableOID, self.number) = (name, type, tableOID, number)
        }
    }

    package var command: Command
    /// `?1` is the handle of the function host, and `$n` is `?(n+1)` in its working form.
    package var sql: String
    /// Writes that run before `sql` in the same transaction, with the same values. They come from TRUNCATE or from a WITH clause.
    package var preceding: [String] = []
    /// How many values `sql` binds, including the handle. It is lower than the number of parameters if the last ones are unused.
    package var bindCount = 0
    package var parameterTypes: [PostgresType] = []
    /// Nil if the statement returns no rows. It is empty for `SELECT FROM t`, where SQLite returns one column that is to be ignored.
    package var columns: [Column]?
    /// For each column, its type if `sql` returns stored values, and nil if it returns working forms.
    package var storedOutputs: [StoredType?] = []
    /// Whether the statement has FOR UPDATE or a similar clause.
    package var locksRows = false
    /// The tables that the statement reads or writes.
    package var tables: [String] = []
    /// Whether the statement reads a relation of the system catalogue.
    package var readsCatalog = false
    /// The names of the volatile functions that the statement calls, such as `nextval`.
    package var volatileFunctions: [String] = []
    /// The OIDs that the statement passes to `nextval`. Nil if one of them is not a constant.
    package var advancedSequences: [UInt32]? = []
    /// TRUNCATE ... RESTART IDENTITY, which the caller carries out for `tables`.
    package var restartsIdentity = false
    /// The failure of a constant expression. PostgreSQL reports it when it plans the statement: after Parse, and before any result.
    package var planningError: PostgresError?
    /// What `sql` calls by index.
    package var functions: [BoundFunction] = []
    package var shortcuts: [Int: ScalarShortcut] = [:]
    /// The bytes that the statement's constants have beyond their text.
    package var constantGrowth = 0
    /// A query that only tests the statement's `PlanAssumption`s, and binds the same values. Nil if it has none.
    package var assumptionTest: String?
    /// Whether a parameter stands where a literal might let an expression index or a partial index serve the statement.
    package var needsLiterals = false
    /// A literal such as `'now'` got its value during translation, so no later statement may reuse this one.
    package var hasCurrentTime = false

    package var writes: Bool { command != .select || !preceding.isEmpty }

    /// The text of CommandComplete.
    package func tag(rows: Int) -> String {
        switch command {
        case .select: "SELECT \(rows)"
        case .insert: "INSERT 0 \(rows)"
        case .update: "UPDATE \(rows)"
        case .delete: "DELETE \(rows)"
        case .truncate: "TRUNCATE TABLE"
        }
    }
}
