/// What a reduced version of built-in tables may need among the *mixed* versions, which also wrote other tables. It travels as the
/// timestamp of a reduced chunk without a body.
package enum MixedVersionName: Hashable, Sendable {
    case written(HybridTimestamp)
    /// One of its rows is gone, and nothing says which version has deleted it.
    case anyWithDeletion
    case any

    package init(_ timestamp: HybridTimestamp) {
        self = timestamp.ntp64 == 0 ? .any : timestamp.ntp64 == 1 ? .anyWithDeletion : .written(timestamp)
    }

    package var timestamp: HybridTimestamp {
        switch self {
        case .written(let timestamp): timestamp
        case .anyWithDeletion: HybridTimestamp(ntp64: 1)
        case .any: HybridTimestamp(ntp64: 0)
        }
    }
}
