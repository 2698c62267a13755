import PatinaCore

/// The encoding in which a store keeps the declaration in force, and in which a snapshot carries it (`Sources/Store/storage-format.md`).
extension DeclaredTable {
    private static let codingVersion: UInt8 = 1

    package var encoded: [UInt8] {
        var writer = ByteWriter()
        writer.write(Self.codingVersion)
        writer.putTexts([id, name, primaryKeyName, keyConflictAction])
        writer.putFlags([isStrict, isWithoutRowid, isHidden, isAutoincrement])
        for ids in [primaryKey, descendingKeys] { writer.putIDs(ids) }
        writer.putAnnotations(annotations)
        writer.putList(columns) { $0.putColumn($1) }
        writer.putList(indexes) { $0.putIndex($1) }
        writer.putList(constraints) { $0.putConstraint($1) }
        return writer.bytes
    }

    package init(encoded: [UInt8]) throws(MalformedInput) {
        var reader = ByteReader(encoded)
        guard try reader.readByte() == Self.codingVersion else { throw MalformedInput("a newer release has written it") }
        self.init(id: try reader.takeText() ?? "", name: try reader.takeText() ?? "")
        (primaryKeyName, keyConflictAction) = (try reader.takeText(), try reader.takeText())
        let flags = try reader.readByte()
        (isStrict, isWithoutRowid, isHidden, isAutoincrement) = (flags & 1 != 0, flags & 2 != 0, flags & 4 != 0, flags & 8 != 0)
        (primaryKey, descendingKeys, annotations) = (try reader.takeIDs(), try reader.takeIDs(), try reader.takeAnnotations())
        for _ in try reader.takeCount() { columns.append(try reader.takeColumn()) }
        for _ in try reader.takeCount() { indexes.append(try reader.takeIndex()) }
        for _ in try reader.takeCount() { constraints.append(try reader.takeConstraint()) }
        guard reader.remaining == 0 else { throw MalformedInput("it has bytes after its end") }
    }
}

extension ByteWriter {
    fileprivate mutating func putList<Element>(_ elements: [Element], _ put: (inout ByteWriter, Element) -> Void) {
        writeVarint(UInt64(elements.count))
        for element in elements { put(&self, element) }
    }

    fileprivate mutating func putFlags(_ flags: [Bool]) { write(flags.reversed().reduce(UInt8(0)) { $0 << 1 | ($1 ? 1 : 0) }) }

    fileprivate mutating func putTexts(_ texts: [String?]) {
        for text in texts {
            putFlags([text != nil])
            if let text { writeString(text) }
        }
    }

    fileprivate mutating func putIDs(_ ids: [String]) { putList(ids) { $0.writeString($1) } }

    fileprivate mutating func putAnnotations(_ annotations: [Annotation]) {
        putList(annotations) { writer, annotation in
            for text in [annotation.key, annotation.value] { writer.writeString(text) }
        }
    }

    /// Nil is written as an expression without parts.
    private mutating func putExpression(_ expression: DeclaredExpression?) {
        putList(expression?.parts ?? []) { writer, part in
            switch part {
            case .text(let text):
                writer.putFlags([false])
                writer.writeString(text)
            case .column(let id):
                writer.putFlags([true])
                writer.writeString(id)
            }
        }
    }

    fileprivate mutating func putColumn(_ column: DeclaredColumn) {
        putTexts([column.id, column.name, column.type, column.defaultSQL, column.collation, column.nullConflictAction])
        putFlags([column.isNotNull, column.generated?.isStored == true])
        putExpression(column.generated?.expression)
        var fill: [UInt8] = []
        ValueCodec.append(column.fill, to: &fill)
        write(contentsOf: fill)
        putAnnotations(column.annotations)
    }

    fileprivate mutating func putIndex(_ index: DeclaredIndex) {
        putTexts([index.id, index.name])
        putFlags([index.isUnique])
        putExpression(index.predicate)
        putAnnotations(index.annotations)
        putList(index.terms) { writer, term in
            writer.putExpression(term.expression)
            writer.putFlags([term.isDescending])
            writer.putTexts([term.collation])
        }
    }

    fileprivate mutating func putConstraint(_ constraint: DeclaredConstraint) {
        putTexts([constraint.id, constraint.name])
        putAnnotations(constraint.annotations)
        switch constraint.kind {
        case .check(let expression):
            write(UInt8(0))
            putExpression(expression)
        case .unique(let columns):
            write(UInt8(1))
            putIDs(columns)
        case .primaryKey(let columns):
            write(UInt8(2))
            putIDs(columns)
        case .foreignKey(let key):
            write(UInt8(3))
            for ids in [key.columns, key.parentColumns] { putIDs(ids) }
            for text in [key.parentTable, key.onDelete.rawValue, key.onUpdate.rawValue, key.deferral.rawValue] { writeString(text) }
        }
    }
}

extension ByteReader {
    fileprivate mutating func takeCount() throws(MalformedInput) -> Range<Int> { 0..<(try readCount(limit: remaining, of: "elements")) }

    fileprivate mutating func takeText() throws(MalformedInput) -> String? { try readByte() == 0 ? nil : try readString() }

    fileprivate mutating func takeIDs() throws(MalformedInput) -> [String] {
        var ids: [String] = []
        for _ in try takeCount() { ids.append(try readString()) }
        return ids
    }

    fileprivate mutating func takeAnnotations() throws(MalformedInput) -> [Annotation] {
        var annotations: [Annotation] = []
        for _ in try takeCount() { annotations.append(Annotation(key: try readString(), value: try readString())) }
        return annotations
    }

    private mutating func takeExpression() throws(MalformedInput) -> DeclaredExpression? {
        var parts: [DeclaredExpression.Part] = []
        for _ in try takeCount() { parts.append(try readByte() == 0 ? .text(try readString()) : .column(try readString())) }
        return parts.isEmpty ? nil : DeclaredExpression(parts: parts)
    }

    private mutating func takeRequiredExpression() throws(MalformedInput) -> DeclaredExpression {
        guard let expression = try takeExpression() else { throw MalformedInput("an expression is empty") }
        return expression
    }

    fileprivate mutating func takeColumn() throws(MalformedInput) -> DeclaredColumn {
        var column = DeclaredColumn(id: try takeText() ?? "", name: try takeText() ?? "", type: try takeText() ?? "")
        (column.defaultSQL, column.collation, column.nullConflictAction) = (try takeText(), try takeText(), try takeText())
        let flags = try readByte()
        column.isNotNull = flags & 1 != 0
        column.generated = try takeExpression().map { DeclaredColumn.Generated(expression: $0, isStored: flags & 2 != 0) }
        column.fill = try ValueCodec.read(from: &self)
        column.annotations = try takeAnnotations()
        return column
    }

    fileprivate mutating func takeIndex() throws(MalformedInput) -> DeclaredIndex {
        var index = DeclaredIndex(id: try takeText() ?? "", name: try takeText() ?? "", terms: [])
        (index.isUnique, index.predicate, index.annotations) = (try readByte() != 0, try takeExpression(), try takeAnnotations())
        for _ in try takeCount() {
            index.terms.append(
                DeclaredIndex.Term(expression: try takeRequiredExpression(), isDescending: try readByte() != 0, collation: try takeText()))
        }
        return index
    }

    fileprivate mutating func takeConstraint() throws(MalformedInput) -> DeclaredConstraint {
        let (id, name, annotations) = (try takeText() ?? "", try takeText() ?? "", try takeAnnotations())
        let kind: DeclaredConstraint.Kind
        switch try readByte() {
        case 0: kind = .check(try takeRequiredExpression())
        case 1: kind = .unique(try takeIDs())
        case 2: kind = .primaryKey(try takeIDs())
        case 3:
            let (columns, parentColumns, parent) = (try takeIDs(), try takeIDs(), try readString())
            guard let onDelete = DeclaredForeignKey.Action(rawValue: try readString()),
                let onUpdate = DeclaredForeignKey.Action(rawValue: try readString()),
                let deferral = DeclaredForeignKey.Deferral(rawValue: try readString())
            else { throw MalformedInput("a foreign key has an unknown action") }
            kind = .foreignKey(
                DeclaredForeignKey(
                    columns: columns, parentTable: parent, parentColumns: parentColumns, onDelete: onDelete, onUpdate: onUpdate,
                    deferral: deferral))
        default: throw MalformedInput("a constraint is of an unknown kind")
        }
        return DeclaredConstraint(id: id, name: name, kind: kind, annotations: annotations)
    }
}
