import PatinaCore

extension ClusterRecord.Kind {
    /// The declarations of the shared schema.
    package static let schema = ClusterRecord.Kind("schema")
    package static let schemaHistory = ClusterRecord.Kind("schema_history")
}

/// Identifies the change that wrote a record. A change is ordered after all those that its node had seen.
struct SchemaStamp: Hashable, Sendable, Comparable {
    /// The time in milliseconds, or more if that is needed for the order.
    var order: UInt64
    /// A hash of the actor and the statement.
    var origin: UInt32

    static let zero = SchemaStamp(order: 0, origin: 0)

    static func < (left: Self, right: Self) -> Bool { (left.order, left.origin) < (right.order, right.origin) }

    /// The id of the change, as users see it.
    var id: String { String(order, radix: 16) + "-" + String(String(UInt64(origin) | 1 << 32, radix: 16).dropFirst()) }
}

/// The key of a record: one attribute of a table, or of a column, index or constraint in it.
struct SchemaRecordKey: Hashable, Sendable {
    enum Object: Hashable, Sendable {
        case table
        case column(String)
        /// An index or a constraint.
        case rule(String)

        static func == (left: Object, right: Object) -> Bool {
            switch (left, right) {
            case (.table, .table): true
            case (.column(let left), .column(let right)), (.rule(let left), .rule(let right)): left === right
            default: false
            }
        }
    }

    enum Attribute: Hashable, Sendable {
        /// The whole definition at creation. Every other attribute overrides a part of it.
        case creation
        case name, type, notNull, defaultSQL, keyName, parent, hidden, removed
        case annotation(String)

        static func == (left: Attribute, right: Attribute) -> Bool {
            switch (left, right) {
            case (.annotation(let left), .annotation(let right)): left === right
            case (.creation, .creation), (.name, .name), (.type, .type), (.notNull, .notNull), (.defaultSQL, .defaultSQL): true
            case (.keyName, .keyName), (.parent, .parent), (.hidden, .hidden), (.removed, .removed): true
            default: false
            }
        }

        fileprivate static let letters: [(attribute: Attribute, letter: UInt8)] = Array(
            zip([.creation, .name, .type, .notNull, .defaultSQL, .keyName, .parent, .hidden, .removed], "+ntzdkphx".utf8))
    }

    /// The key of the record that says that the cluster's schema is shared.
    static let marker = "shared"
    /// Names cannot contain control characters.
    static let separator: UInt8 = 0x1F

    @Bytewise var table: String
    var object: Object
    var attribute: Attribute

    init(_ table: String, _ object: Object, _ attribute: Attribute) {
        (self.table, self.object, self.attribute) = (table, object, attribute)
    }

    /// Nil for a key that this release does not know.
    init?(_ text: String) {
        let parts = text.utf8.split(separator: Self.separator, maxSplits: 2, omittingEmptySubsequences: false)
        guard parts.count == 3, let letter = parts[2].first else { return nil }
        func rest(_ part: Int) -> String { String(decoding: parts[part].dropFirst(), as: UTF8.self) }
        table = String(decoding: parts[0], as: UTF8.self)
        switch parts[1].first {
        case nil: object = .table
        case UInt8(ascii: "c"): object = .column(rest(1))
        case UInt8(ascii: "i"): object = .rule(rest(1))
        default: return nil
        }
        if letter == UInt8(ascii: "a") {
            attribute = .annotation(rest(2))
        } else {
            guard parts[2].count == 1, let known = Attribute.letters.first(where: { $0.letter == letter }) else { return nil }
            attribute = known.attribute
        }
    }

    var text: String {
        var bytes = Array(table.utf8) + [Self.separator]
        switch object {
        case .table: break
        case .column(let id): bytes += [UInt8(ascii: "c")] + id.utf8
        case .rule(let id): bytes += [UInt8(ascii: "i")] + id.utf8
        }
        bytes.append(Self.separator)
        if case .annotation(let key) = attribute { bytes += [UInt8(ascii: "a")] + key.utf8 }
        bytes += Attribute.letters.filter { $0.attribute == attribute }.map(\.letter)
        return String(decoding: bytes, as: UTF8.self)
    }
}

/// The value of a record. The stamp comes first in big-endian order, so the later of two concurrent writes is the greater value.
struct SchemaRecordValue: Hashable, Sendable {
    var stamp: SchemaStamp
    var payload: [UInt8]

    init(stamp: SchemaStamp, payload: [UInt8]) { (self.stamp, self.payload) = (stamp, payload) }

    init?(_ bytes: [UInt8]) {
        guard bytes.count >= 12 else { return nil }
        stamp = SchemaStamp(order: bytes[..<8].reduce(0) { $0 << 8 | UInt64($1) }, origin: bytes[8..<12].reduce(0) { $0 << 8 | UInt32($1) })
        payload = Array(bytes[12...])
    }

    var bytes: [UInt8] {
        let order = withUnsafeBytes(of: stamp.order.bigEndian) { Array($0) }
        return order + withUnsafeBytes(of: stamp.origin.bigEndian) { Array($0) } + payload
    }

    /// Equal for equal payloads.
    var digest: UInt64 {
        var hasher = Fingerprint.Hasher()
        hasher.combine(payload)
        return hasher.finish().low
    }
}
