import PatinaAccess
import PatinaCore
import PatinaPostgresCatalog
import PatinaPostgresTypes

/// A session's caches for planning: the statements of recent query texts, and the scope in which it resolves names.
struct SessionPlanner {
    private struct Text: Hashable {
        @Bytewise var sql: String
        let declaredTypes: [PostgresType]?
    }

    /// Counts the changes of settings on which plans depend.
    private(set) var settingsEpoch = 0
    var scope: (schema: SessionSchema, names: CatalogScope)? { didSet { sharedPlans = SharedPlans() } }
    private(set) var sharedPlans = SharedPlans()
    private var texts: [Text: [ClientStatement]] = [:]
    private var textBytes = 0

    mutating func settingsChanged() {
        settingsEpoch += 1
        (scope, texts, textBytes) = (nil, [:], 0)
    }

    func statements(of sql: String, declaredTypes: [PostgresType]?) -> [ClientStatement]? {
        sql.utf8.count <= PostgresLimits.cachedTextBytes ? texts[Text(sql: sql, declaredTypes: declaredTypes)] : nil
    }

    mutating func remember(_ statements: [ClientStatement], of sql: String, declaredTypes: [PostgresType]?) {
        let bytes = sql.utf8.count + 8 * (declaredTypes?.count ?? 0) + 32
        guard bytes <= PostgresLimits.cachedTextBytes, !Self.mayNameCurrentTime(sql) else { return }
        if textBytes + bytes > PostgresLimits.cachedTextsBytes { (texts, textBytes) = ([:], 0) }
        texts[Text(sql: sql, declaredTypes: declaredTypes)] = statements
        textBytes += bytes
    }

    /// A literal such as `'now'` gets its value during translation.
    private static func mayNameCurrentTime(_ sql: String) -> Bool {
        sql.utf8.split { $0 == UInt8(ascii: "'") || $0 == UInt8(ascii: "$") }.dropFirst().contains { piece in
            let start = piece.drop { $0 == 0x20 }.prefix(5).map { $0 | 0x20 }
            return ["now", "today", "tomor", "yeste"].contains { start.starts(with: $0.utf8) }
        }
    }
}
