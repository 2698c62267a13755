/// Compression statistics since the node started. `StatusMetric` describes each field. All except `dictionaries` are counters.
package struct CompressionCounters: Hashable, Sendable {
    package var rawBytes: UInt64 = 0
    package var sentBytes: UInt64 = 0
    package var dictionaries: UInt64 = 0
    package var unread: UInt64 = 0

    package init() {}
}
