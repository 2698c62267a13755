import PatinaCore
import PatinaJSON

/// A row of `consul_details`: what was registered for a host, a service or a check beyond the columns of its own table.
///
/// The two rows are written in separate transactions, and other writers change only the main row. So the details name the versions of the
/// main row that they belong to, by *marks*, and are ignored for any other. The mark of a service or an external check is its `updated_at`,
/// and that of a host is its address. A check that an agent runs is rewritten with each result, so its mark is its name.
package final class RecordDetails: Hashable, Sendable {
    package enum Kind: String, Sendable { case node, service, check }

    package struct Key: Hashable, Sendable {
        @Bytewise package var node: String
        package var kind: Kind
        /// Empty for a host.
        @Bytewise package var id: String

        package init(node: String, kind: Kind, id: String) {
            self.node = node
            self.kind = kind
            self.id = id
        }

        /// Reads the first three columns. Returns nil for a kind of a later release.
        package init?(_ row: [Value]) {
            guard row.count >= 3, let kind = Kind(rawValue: row[1].name) else { return nil }
            self.init(node: row[0].name, kind: kind, id: row[2].name)
        }

        package var values: [Value] { [.text(node), .text(kind.rawValue), .text(id)] }
    }

    static let columns = ["node", "kind", "id", "details"]

    /// The fields that differ from their defaults, under Consul's names.
    package let fields: DetailFields
    private let marks: [JSONValue]

    /// Reads the `details` column. Any client can write it, so invalid content is ignored.
    package init(_ column: Value, of kind: Kind) {
        let document = (try? JSONValue(json: column.bytes)) ?? .null
        marks = document["For"]?.array ?? []
        fields = DetailFields(document, of: kind)
    }

    /// Details that no row stores.
    init(_ fields: DetailFields) { (self.fields, marks) = (fields, []) }

    func belongs(to mark: JSONValue) -> Bool { marks.contains(mark) }

    /// The marks do not show in any response.
    package static func == (left: RecordDetails, right: RecordDetails) -> Bool { left === right || left.fields == right.fields }
    package func hash(into hasher: inout Hasher) { hasher.combine(fields) }
}

/// The details that a host, service or check should have, and the statement that gets it there.
package struct DetailsUpdate: Sendable {
    package let key: RecordDetails.Key
    package let fields: DetailFields
    private let next: JSONValue
    private let present: JSONValue?

    /// The details are valid for both marks, so that they can be written before the main row without a gap.
    ///
    /// - Parameters:
    ///   - next: the mark of the main row after its pending write; nil if the row stays as it is.
    ///   - present: the mark that the main row has now; nil if there is no row.
    package init(_ key: RecordDetails.Key, _ fields: DetailFields, next: JSONValue?, present: JSONValue?) {
        (self.key, self.fields) = (key, fields)
        (self.next, self.present) = (next ?? present ?? .null, present)
    }

    /// Whether clients would act on the main row wrongly without these details, which must therefore be written first.
    /// A check whose mark is its name keeps its details when its row changes.
    package var isUrgent: Bool { !fields.isEmpty && (key.kind != .check || next.integer != nil) }

    /// Returns nil if the stored row is up to date.
    package func statement(replacing stored: RecordDetails?) -> Statement? {
        guard !fields.isEmpty else {
            let sql = "DELETE FROM consul_details WHERE node = ? AND kind = ? AND id = ?"
            return stored == nil ? nil : Statement(sql, .positional(key.values))
        }
        if let stored, stored.fields == fields, stored.belongs(to: next) { return nil }
        // The newest mark comes first: of two concurrent writes, the greater value wins here as it does in `updated_at`.
        let marks = [next] + (present.map { $0 == next ? [] : [$0] } ?? [])
        let document = JSONValue.object([.init("For", .array(marks))] + fields.members)
        return Statement(
            """
            INSERT INTO consul_details (node, kind, id, details) VALUES (?, ?, ?, ?)
            ON CONFLICT (node, kind, id) DO UPDATE SET details = excluded.details
            """, .positional(key.values + [.text(document.json())]))
    }
}

/// When this agent first saw a host, service or check, and when it last saw it change, as indexes of its catalog.
package struct RecordIndexes: Hashable, Sendable {
    package private(set) var created: UInt64 = 1
    package private(set) var modified: UInt64 = 1

    init() {}

    /// - Parameter old: nil for a new record.
    init(changing old: RecordIndexes?, at index: UInt64) { (created, modified) = (old?.created ?? index, index) }

    /// Records with the same content are equal, whenever they were seen.
    package static func == (left: RecordIndexes, right: RecordIndexes) -> Bool { true }
    package func hash(into hasher: inout Hasher) {}
}
