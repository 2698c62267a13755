import PatinaCore
import PatinaSQLite

/// A column that was dropped.
package struct RemovedColumn: Hashable, Sendable {
    /// The column as it was declared last.
    package let column: DeclaredColumn
    /// In milliseconds since 1970.
    package let removedAt: Int64
}

/// The records of one table.
struct TableRecords: Sendable {
    typealias Object = SchemaRecordKey.Object
    typealias Attribute = SchemaRecordKey.Attribute

    /// The records of one object.
    struct Attributes: Sendable {
        private(set) var entries: [(attribute: Attribute, value: SchemaRecordValue)] = []

        subscript(attribute: Attribute) -> SchemaRecordValue? {
            get { entries.first { $0.attribute == attribute }?.value }
            set {
                entries.removeAll { $0.attribute == attribute }
                if let newValue { entries.append((attribute, newValue)) }
            }
        }

        /// Nil if the record is missing or malformed.
        func read<Result>(_ attribute: Attribute, _ body: (inout SchemaPayloadReader) throws -> Result) -> Result? {
            self[attribute].flatMap { SchemaPayloadReader.read($0.payload, body) }
        }

        /// The change that gave the object its name.
        var nameStamp: SchemaStamp { (self[.name] ?? self[.creation])?.stamp ?? .zero }

        func overriding(name: String, annotations: [Annotation]) -> (name: String, annotations: [Annotation]) {
            guard entries.count > 1 else { return (name, annotations) }
            var annotations = annotations
            for (attribute, _) in entries {
                guard case .annotation(let key) = attribute, let value = read(attribute, { try $0.texts() }) else { continue }
                annotations[key: key] = value.first
            }
            return (read(.name) { try $0.text() } ?? name, annotations)
        }
    }

    let id: String
    /// In the order of their first record.
    private(set) var objects: [Object] = []
    private var attributes: [Object: Attributes] = [:]

    init(id: String) { self.id = id }

    subscript(object: Object) -> Attributes { attributes[object] ?? Attributes() }

    func contains(_ object: Object) -> Bool { attributes[object] != nil }

    /// Also true for the id of a column that `FinalIDs` have replaced.
    func hasUsed(_ object: Object) -> Bool {
        guard !contains(object), case .column(let id) = object else { return contains(object) }
        return objects.contains { if case .column(let other) = $0 { FinalIDs.provisional(of: other) === id } else { false } }
    }

    mutating func set(_ object: Object, _ attribute: Attribute, to value: SchemaRecordValue?) {
        if !contains(object) { objects.append(object) }
        attributes[object, default: Attributes()][attribute] = value
    }

    var isRemoved: Bool { self[.table][.removed] != nil }

    /// When the table was dropped; nil while it is visible.
    var droppedAt: Int64? { self[.table].read(.hidden) { try $0.list { try $0.number() } }?.first }

    /// The table without its columns, indexes and constraints.
    var head: DeclaredTable? {
        let records = self[.table]
        guard var table = records.read(.creation, { try $0.table(id: id) }) else { return nil }
        (table.name, table.annotations) = records.overriding(name: table.name, annotations: table.annotations)
        if let name = records.read(.keyName, { try $0.texts() }) { table.primaryKeyName = name.first }
        table.isHidden = droppedAt != nil
        return table
    }

    /// All columns in their order, including the removed ones.
    var columns: [DeclaredColumn] {
        var found: [(column: DeclaredColumn, position: Int64)] = []
        for case .column(let id) in objects {
            let records = self[.column(id)]
            guard let created = records.read(.creation, { try $0.column(id: id) }) else { continue }
            var column = created.column
            (column.name, column.annotations) = records.overriding(name: column.name, annotations: column.annotations)
            if let type = records.read(.type, { try ($0.text(), $0.optional()) }) { (column.type, column.collation) = type }
            if let isNotNull = records.read(.notNull, { try $0.flag() }) { column.isNotNull = isNotNull }
            if let value = records.read(.defaultSQL, { try $0.texts() }) { column.defaultSQL = value.first }
            found.append((column, created.position))
        }
        return found.sorted { $0.position != $1.position ? $0.position < $1.position : $0.column.id.precedes($1.column.id) }.map(\.column)
    }

    /// The indexes and constraints that were not removed, ordered by id.
    var rules: [DeclaredRule] {
        var found: [DeclaredRule] = []
        for case .rule(let id) in objects {
            let records = self[.rule(id)]
            guard records[.removed] == nil, var rule = records.read(.creation, { try $0.rule(id: id) }) else { continue }
            (rule.name, rule.annotations) = records.overriding(name: rule.name, annotations: rule.annotations)
            if var key = rule.foreignKey, let parent = records.read(.parent, { try ($0.text(), $0.texts()) }) {
                (key.parentTable, key.parentColumns) = parent
                rule.foreignKey = key
            }
            found.append(rule)
        }
        return found.sorted { $0.id.precedes($1.id) }
    }
}

extension String {
    /// The order of the bytes, which does not depend on the Unicode tables of a build.
    func precedes(_ other: String) -> Bool { utf8.lexicographicallyPrecedes(other.utf8) }
}
