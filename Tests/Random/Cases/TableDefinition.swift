import PatinaProtocol

/// A table as a person might write it, with what the makers of statements have to know of it.
struct TableDefinition {
    struct Column {
        /// Its type was another one before.
        var hasChanged = false
        /// It was dropped before, or is generated from one that was: what each node has of it depends on when that got the schema.
        var isLossy = false
        /// As in SQL text, with quotes where it needs them.
        var name: String
        /// One of the values that plain SQLite may answer differently from one run to the next.
        var dependsOnTime = false
        var isKey = false
        /// The name of the column that this one is generated from.
        var source: String?
        var isNotNull = false
        /// What a value for it should mostly be like.
        var taste = Taste.anything

        var isGenerated: Bool { source != nil }
    }

    enum Taste { case integer, real, text, json, date, identifier, blob, anything }

    var name: String
    var columns: [Column] = []
    /// An INTEGER PRIMARY KEY: SQLite makes a key up where a statement gives none.
    var hasMadeUpKeys = false
    /// The definitions between the parentheses: first one for each column, in order, then the constraints.
    var columnTexts: [String] = []
    var constraints: [String] = []
    /// What stands around them.
    var head = "CREATE TABLE "
    var separator = ", "
    var options = ""
    var indexes: [String] = []
    /// The table was dropped before: each node has what was written since it has the table again.
    var isLossy = false
    /// The name of a table with the same definition. Statements copy rows between the two.
    var twin: String?

    /// This table, and its duplicate if it has one.
    var withTwin: [TableDefinition] {
        guard let twin else { return [self] }
        var other = self
        (other.name, other.twin, other.indexes) = (twin, name, [])
        return [self, other]
    }

    var isStrict: Bool { options.contains("STRICT") }

    /// CREATE TABLE and CREATE INDEX.
    var sql: [String] {
        ["\(head)\(name) (\((columnTexts + constraints).joined(separator: separator))) \(options)"] + indexes
    }

    var keys: [Column] { columns.filter(\.isKey) }
    var values: [Column] { columns.filter { !$0.isKey && !$0.isGenerated } }

    /// Marks each generated column as lossy or time-dependent if its source is.
    mutating func inheritMarks() {
        // A generated column may be the source of another one.
        for _ in columns.indices {
            for place in columns.indices {
                guard let source = columns.first(where: { $0.name == columns[place].source }) else { continue }
                if source.isLossy { columns[place].isLossy = true }
                if source.dependsOnTime { columns[place].dependsOnTime = true }
            }
        }
    }

    /// Moves a column with its definition.
    mutating func moveColumn(from place: Int, to target: Int) {
        columns.insert(columns.remove(at: place), at: target)
        columnTexts.insert(columnTexts.remove(at: place), at: target)
    }
}

extension Random {
    mutating func chance(_ percent: Int) -> Bool { below(100) < percent }

    mutating func pick<Element>(_ elements: [Element]) -> Element { elements[below(elements.count)] }
}
