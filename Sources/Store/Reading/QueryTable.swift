/// A table that queries may be followed on, as SQLite declares it.
package struct QueryTable: Hashable, Sendable {
    package struct Column: Hashable, Sendable {
        package var name: String
        /// What a table beside this one needs to compare values as this one does: name, type and collation, or how the value is generated.
        package var definition: String
        package var isGenerated: Bool
        package var comparison: Comparison
    }

    /// What a comparison with a column does to a value of another type.
    package enum Comparison: Hashable, Sendable { case asNumber, asText, asItIs }

    package var name: String
    package var columns: [Column]
    /// The places of the primary key's columns, in its order.
    package var key: [Int]
    /// Columns take values of their type alone, and ANY means that nothing is converted.
    package var isStrict: Bool

    package func column(named name: String) -> Int? {
        let name = folded(name)
        return columns.firstIndex { folded($0.name) == name }
    }
}
