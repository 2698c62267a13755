/// An administrative fact that holds for the whole cluster, such as the removal of a host. Records are rows of an internal table, so they
/// are stored, replicated and repaired like any other data.
///
/// Concurrent writes to one record merge like any other cell, which is not by time. A fact that must never be undone, such as a revocation,
/// therefore has a record of its own that is never overwritten.
package struct ClusterRecord: Hashable, Sendable {
    /// Each feature declares its kinds in an extension, and defines their keys and values. A node replicates kinds that it does not know.
    package struct Kind: Hashable, Sendable {
        package let name: String

        package init(_ name: String) { self.name = name }

        /// The kinds that a node receives in `StoreUpdate.clusterRecords`.
        package static let ofNode = [Kind("removal")]

        /// The shared schema has a record for each column, and keeps those of dropped columns, so it has 16 times the usual count.
        package var countLimit: Int { name == "schema" ? 16 * kindCountLimit : kindCountLimit }
        package var byteLimit: Int { name == "schema" ? 4 * kindByteLimit : kindByteLimit }
    }

    package static let table = "__patina_cluster"

    /// The size limits in bytes of a record's key, which also applies to the name of its kind, and of its value.
    package static let (keyByteLimit, valueByteLimit) = (256, 64 << 10)
    /// The number and total size of one kind's records, beyond which a node adds no more. No kind can use up the room of another.
    package static let (kindCountLimit, kindByteLimit) = (16_384, 8 << 20)

    package let kind: Kind
    @Bytewise package private(set) var key: String
    package let value: [UInt8]

    package init(kind: Kind, key: String, value: [UInt8]) {
        self.kind = kind
        self.key = key
        self.value = value
    }
}

/// One step of a transaction on cluster records.
package enum ClusterRecordChange: Hashable, Sendable {
    case put(ClusterRecord)
    case delete(ClusterRecord.Kind, key: String)
}
