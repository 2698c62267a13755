import PatinaSQLite

/// The names of tables and indexes that Patina, Corrosion and cr-sqlite keep for their own bookkeeping.
package enum ReservedNames {
    /// Part of the name of every table, index and trigger that Patina creates for itself.
    package static let infix = "__patina"
    /// The PostgreSQL port stages the values of a type change in this column, and drops it in the same statement.
    package static let conversionColumn = "patina_converted"
    /// In SET CONSTRAINTS, it stands for the checks of all foreign keys that a written row has a parent. COPY defers them until it ends.
    package static let parentChecks = "__patina_parents"
    /// The PostgreSQL port adds this condition to a conflict target that only has to catch a primary key with the same stored values.
    package static let storedKeyCondition = "WHERE 'patina_stored_key'"

    /// The prefix or infix that makes a name reserved; nil for a name that a schema may use.
    package static func reservedPart(of name: String) -> String? {
        let name = folded(name)
        let prefix = ["__corro", "crsql"].first { name.hasPrefix($0) }
        return prefix ?? ["__crsql_", infix].first { name.containsBytes(of: $0) }
    }
}

extension String {
    /// Searches by bytes, as SQLite does. It is many times faster than `contains`, which compares characters.
    package func containsBytes(of part: String) -> Bool {
        let (text, part) = (Array(utf8), Array(part.utf8))
        return text.count >= part.count && (0...text.count - part.count).contains { text[$0...].starts(with: part) }
    }
}
