import PatinaCore
import PatinaSQLite

/// Turns the rows of one result into DataRow messages in UTF-8, straight from SQLite's memory.
///
/// A field takes two steps: from the stored value to the working form, and from there to the client's format. Each step tries a
/// shortcut that does not allocate, and otherwise uses the type's general conversion.
package final class DataRowEncoder: Sendable {
    package struct Column: Sendable {
        let type: PostgresType
        let stored: StoredType?
        let isBinary: Bool

        /// - Parameter stored: nil if the query returns working forms.
        package init(type: PostgresType, stored: StoredType?, isBinary: Bool) {
            (self.type, self.stored, self.isBinary) = (type, stored, isBinary)
        }
    }

    private let columns: [Column]
    /// Apart from `columns`, so that reading them counts no references.
    private let shortcuts: [(form: CanonicalForm?, format: FieldWriter.Format)]
    private let context: FunctionContext

    package init(_ columns: [Column], _ context: FunctionContext) {
        (self.columns, self.context) = (columns, context)
        shortcuts = columns.map { column in
            let format = column.isBinary ? FieldWriter.Format(binary: column.type) : FieldWriter.Format(text: column.type)
            return (column.stored.map { CanonicalForm($0.type) }, format)
        }
    }

    /// If this throws, it has added nothing.
    package func append(_ row: UnsafeBufferPointer<Cell>, to rows: DataRows) throws {
        try message(width: row.count, to: rows) { try append(row[$0], column: $0, to: rows) }
    }

    package func append(_ row: [Value], to rows: DataRows) throws {
        try message(width: row.count, to: rows) { index in try row[index].withCell { try append($0, column: index, to: rows) } }
    }

    @inline(__always)
    private func message(width: Int, to rows: DataRows, field: (Int) throws -> Void) throws {
        guard width >= shortcuts.count else { throw PostgresError("XX000", "the result has fewer columns than were described") }
        rows.beginRow(fields: shortcuts.count)
        for index in 0..<shortcuts.count { try field(index) }
        rows.endRow()
    }

    @inline(__always)
    private func append(_ cell: Cell, column index: Int, to rows: DataRows) throws {
        if case .null = cell { return rows.appendNull() }
        let (form, format) = shortcuts[index]
        let working: Cell? = if let form { form.read(cell, scratch: rows.scratch) } else { cell }
        if let working, rows.appendField(working, as: format, context) { return }
        try convert(cell.value, column: index, to: rows)
    }

    @inline(never)
    private func convert(_ value: Value, column index: Int, to rows: DataRows) throws {
        let column = columns[index]
        try FunctionMeter.scope(context) {
            let working = try column.stored?.load(value) ?? value
            if working.withCell({ rows.appendField($0, as: shortcuts[index].format, context) }) { return }
            let bytes = column.isBinary ? try column.type.binary(working, context) : try column.type.text(working, context)
            _ = bytes.withUnsafeBytes { rows.appendField(.text($0), as: .verbatim, context) }
        }
    }
}

/// A buffer of DataRow messages. `Sendable` is unchecked because a query fills it only while its session waits.
package final class DataRows: @unchecked Sendable {
    private static let initialBytes = 512

    @exclusivity(unchecked) private var start = UnsafeMutablePointer<UInt8>.allocate(capacity: DataRows.initialBytes)
    @exclusivity(unchecked) private var capacity = DataRows.initialBytes
    /// The end of the last complete message.
    @exclusivity(unchecked) private var completed = 0
    @exclusivity(unchecked) private var written = 0
    /// The number of messages.
    @exclusivity(unchecked) package private(set) var count = 0
    fileprivate let scratch = UnsafeMutablePointer<UInt8>.allocate(capacity: CanonicalForm.scratchBytes)

    package init() {}

    deinit {
        start.deallocate()
        scratch.deallocate()
    }

    package var byteCount: Int { completed }

    /// Empties the buffer into `output`, and returns the number of messages.
    package func move(to output: inout [UInt8]) -> Int {
        output.append(contentsOf: UnsafeBufferPointer(start: start, count: completed))
        defer { (completed, written, count) = (0, 0, 0) }
        return count
    }

    fileprivate func beginRow(fields: Int) {
        written = completed
        var writer = reserve(7)
        writer.put("D")
        writer.put(bigEndian: Int32(0))
        writer.put(bigEndian: UInt16(truncatingIfNeeded: fields))
        written += 7
    }

    fileprivate func endRow() {
        var length = FieldWriter(end: start + completed + 1)
        length.put(bigEndian: UInt32(truncatingIfNeeded: written - completed - 1))
        (completed, count) = (written, count + 1)
    }

    fileprivate func appendNull() {
        var length = reserve(4)
        length.put(bigEndian: Int32(-1))
        written += 4
    }

    /// Returns false, and adds nothing, if the writer declines the value.
    fileprivate func appendField(_ value: Cell, as format: FieldWriter.Format, _ context: FunctionContext) -> Bool {
        var length = reserve(4 + FieldWriter.room(for: value))
        var content = FieldWriter(end: length.end + 4)
        guard content.write(value, as: format, context) else { return false }
        length.put(bigEndian: UInt32(truncatingIfNeeded: content.end - length.end - 4))
        written = content.end - start
        return true
    }

    @inline(__always)
    private func reserve(_ bytes: Int) -> FieldWriter {
        if written + bytes > capacity { grow(to: max(written + bytes, 2 * capacity)) }
        return FieldWriter(end: start + written)
    }

    @inline(never)
    private func grow(to size: Int) {
        let larger = UnsafeMutablePointer<UInt8>.allocate(capacity: size)
        larger.initialize(from: start, count: written)
        start.deallocate()
        (start, capacity) = (larger, size)
    }
}
