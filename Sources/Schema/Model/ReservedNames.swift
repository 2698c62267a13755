import PatinaSQLite

/// The names of tables and indexes that Patina, Corrosion and cr-sqlite keep for their own bookkeeping.
package enum ReservedNames {
    /// Part of the name of every table, index and trigger that Patina creates for itself.
    package static let infix = "__patina"

    /// The prefix or infix that makes a name reserved; nil for a name that a schema may use.
    package static func reservedPart(of name: String) -> String? {
        let name = folded(name)
        let prefix = ["__corro", "crsql"].first { name.hasPrefix($0) }
        return prefix ?? ["__crsql_", infix].first { name.contains($0) }
    }
}
