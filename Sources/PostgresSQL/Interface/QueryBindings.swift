import PatinaCore
import PatinaPostgresTypes

/// What the names and the constants in the text of a query stand for. It does not look into the views that the query reads.
package struct QueryBindings {
    /// Each `RangeVar` that names a relation.
    package var relations: [(node: ParseNode, relation: Relation)] = []
    /// The numbers of the columns that the query uses, by the OID of their relation.
    package var usedColumns: [UInt32: Set<Int>] = [:]
    /// The OIDs of the tables whose primary key makes a GROUP BY clause valid.
    package var groupedTables: Set<UInt32> = []
    /// Each `ColumnRef`, with the qualified names of the columns that it stands for.
    package var references: [(node: ParseNode, text: String)] = []
    /// The string constants whose value depends on the session, by position.
    package var constants: [Int: (value: Value, type: PostgresType)] = [:]
}
