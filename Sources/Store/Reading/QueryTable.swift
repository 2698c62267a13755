import PatinaCore

/// The declaration of a table that subscribed queries may read.
package struct QueryTable: Hashable, Sendable {
    package struct Column: Hashable, Sendable {
        @Bytewise package var name: String
        /// The column definition for a temporary table that must compare values in the same way: name, type, and collation or generating
        /// expression.
        @Bytewise package var definition: String
        package var isGenerated: Bool
        package var comparison: Comparison
    }

    /// How a comparison with the column converts a value of another type.
    package enum Comparison: Hashable, Sendable { case asNumber, asText, asItIs }

    @Bytewise package var name: String
    package var columns: [Column]
    /// The positions of the primary key's columns, in key order.
    package var key: [Int]
    /// The table is STRICT: columns accept only their own type, and ANY converts nothing.
    package var isStrict: Bool

    package func column(named name: String) -> Int? {
        let name = folded(name)
        return columns.firstIndex { folded($0.name) === name }
    }
}

/// The tables and views of a database.
package struct Relations {
    package enum Kind {
        /// A table whose changes a `CommitFeed` reports, with its exact name.
        case reported(String)
        case view(String)
        case other
    }

    /// By case-folded name.
    package var byName: BytewiseDictionary<Kind> = [:]

    package init() {}
}
