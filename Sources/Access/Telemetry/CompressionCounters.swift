/// What compression has done since a node started; `StatusMetric` has the meanings. All but `dictionaries` only grow.
package struct CompressionCounters: Hashable, Sendable {
    package var rawBytes: UInt64 = 0
    package var sentBytes: UInt64 = 0
    package var dictionaries: UInt64 = 0
    package var unread: UInt64 = 0

    package init() {}
}
