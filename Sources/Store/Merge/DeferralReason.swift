/// Why a version cannot be merged until the local schema changes or a table is resumed.
enum DeferralReason: Hashable, CustomStringConvertible {
    case missingTable(String)
    case pausedTable(String)
    /// Any other difference between the local schema and the writer's, in words.
    case schemaMismatch(String)

    var description: String {
        switch self {
        case .missingTable(let name): "unknown table \(name)"
        case .pausedTable(let name): "paused table \(name)"
        case .schemaMismatch(let text): text
        }
    }
}
