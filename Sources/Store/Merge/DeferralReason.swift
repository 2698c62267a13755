/// Why a version cannot be merged until the local schema changes, a table is resumed or a row arrives.
enum DeferralReason: Hashable, CustomStringConvertible {
    case missingTable(String)
    case pausedTable(String)
    /// The version updates a row of this table whose insert has not been merged.
    case missingRow(String)
    /// Any other difference between the local schema and the writer's, in words.
    case schemaMismatch(String)

    var description: String {
        switch self {
        case .missingTable(let name): "unknown table \(name)"
        case .pausedTable(let name): "paused table \(name)"
        case .missingRow(let name): "an update of a row of \(name) whose insert is missing"
        case .schemaMismatch(let text): text
        }
    }
}
