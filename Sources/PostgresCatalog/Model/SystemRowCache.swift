import PatinaCore
import PatinaPostgresTypes
import Synchronization

/// Keeps the rows of the large system relations of one `SchemaCatalog`. Migration tools read them once for each table.
final class SystemRowCache: Sendable {
    /// All that those rows depend on, apart from the catalogue.
    private struct Viewer: Equatable {
        @Bytewise var names: [String]
        let style: SessionSettings.IntervalStyle
        let floatDigits: Int
        let flags: [Bool]

        init(_ session: CatalogSession, _ settings: SessionSettings) {
            names = [session.user, session.database, settings.timeZone.name] + session.searchPath
            (style, floatDigits, flags) = (settings.intervalStyle, settings.extraFloatDigits, [settings.isDayFirst, settings.escapesBytea])
        }
    }

    /// None of them shows rights, sequence values or other state.
    private static let relations: Set = [
        "pg_class", "pg_attribute", "pg_attrdef", "pg_index", "pg_indexes", "pg_constraint", "pg_type", "pg_description", "columns",
    ]
    /// The most cells of all relations together. It suffices for about 500 tables.
    private static let cellLimit = 1 << 20

    /// By the OID of the relation, the rows that were computed last.
    private let entries = Mutex<[UInt32: (viewer: Viewer, rows: [[Value]], cells: Int)]>([:])

    func rows(of relation: SystemRelation, _ session: CatalogSession, _ context: FunctionContext, compute: () -> [[Value]]) throws
        -> [[Value]]
    {
        guard Self.relations.contains(relation.name) else { return compute() }
        let viewer = Viewer(session, context.settings)
        if let known = entries.withLock({ $0[relation.oid] }), known.viewer == viewer { return known.rows }
        let rows = compute()
        // A cancelled statement may have left expressions unformatted.
        try context.checkInterrupt()
        entries.withLock { entries in
            entries[relation.oid] = nil
            let cells = rows.count * relation.columns.count
            // unordered: a sum
            if entries.values.reduce(cells, { $0 + $1.cells }) <= Self.cellLimit { entries[relation.oid] = (viewer, rows, cells) }
        }
        return rows
    }
}
