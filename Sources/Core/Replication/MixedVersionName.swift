/// What a reduced version of built-in tables may need among the *mixed* versions, which also wrote other tables. It travels as the
/// timestamp of a chunk without a body. Tables are places in `BuiltInTableNames.all`.
package enum MixedVersionName: Hashable, Sendable {
    case written(HybridTimestamp)
    /// Any version that wrote the table.
    case write(table: Int)
    /// Any version that deleted from the table.
    case deletion(table: Int)

    /// No version has a smaller timestamp.
    private static let tableCodes: UInt64 = 256

    package init(_ timestamp: HybridTimestamp) {
        let (table, isDeletion) = (Int(timestamp.ntp64 % Self.tableCodes / 2), timestamp.ntp64 % 2 == 1)
        self = timestamp.ntp64 >= Self.tableCodes ? .written(timestamp) : isDeletion ? .deletion(table: table) : .write(table: table)
    }

    package var timestamp: HybridTimestamp {
        switch self {
        case .written(let timestamp): timestamp
        case .write(let table): HybridTimestamp(ntp64: UInt64(2 * table))
        case .deletion(let table): HybridTimestamp(ntp64: UInt64(2 * table + 1))
        }
    }
}
