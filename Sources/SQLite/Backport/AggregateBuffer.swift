import CSQLite

/// The state of `string_agg` and the JSONB aggregates: the concatenated rows of a group or window frame.
///
/// It is needed before SQLite 3.45, and until 3.53.4 where the library hides its JSON aggregates.
final class AggregateBuffer {
    private var content: SQLBytes
    /// Two 32-bit lengths for each row: its separator and its content.
    private var lengths = SQLBytes(limit: Int(Int32.max))
    /// Data before these offsets has left the frame. It is removed once it exceeds half of the buffer, so each byte is moved once.
    private var (firstByte, firstRow) = (0, 0)

    private init(_ call: OpaquePointer?) { content = SQLBytes(for: call) }

    private typealias Slot = UnsafeMutablePointer<Unmanaged<AggregateBuffer>?>

    private static func slot(_ call: OpaquePointer?, makes: Bool) -> Slot? {
        sqlite3_aggregate_context(call, makes ? Int32(MemoryLayout<Slot.Pointee>.size) : 0)?.assumingMemoryBound(to: Slot.Pointee.self)
    }

    /// Nil before the first row.
    private static func of(_ call: OpaquePointer?) -> AggregateBuffer? { slot(call, makes: false)?.pointee?.takeUnretainedValue() }

    private var rows: Int { lengths.count / 8 - firstRow }

    private func length(_ number: Int) -> Int { Int(lengths.bytes.loadUnaligned(fromByteOffset: 4 * number, as: UInt32.self)) }

    /// Appends a row, preceded by the separator unless it is the first.
    static func add(_ row: UnsafeRawBufferPointer, separator: UnsafeRawBufferPointer? = nil, to call: OpaquePointer?) throws(CallFailure) {
        guard let slot = slot(call, makes: true) else { throw .code(SQLITE_NOMEM) }
        let joined = slot.pointee?.takeUnretainedValue() ?? AggregateBuffer(call)
        if slot.pointee == nil { slot.pointee = Unmanaged.passRetained(joined) }
        let between = joined.rows > 0 ? separator : nil
        if let between { try joined.content.append(between) }
        try joined.content.append(row)
        let end = joined.lengths.count
        try joined.lengths.replace(end..<end, withSpaceFor: 8)
            .storeBytes(of: (UInt32(between?.count ?? 0), UInt32(row.count)), as: (UInt32, UInt32).self)
    }

    /// Removes the first row and the separator after it from the frame.
    static func removeFirst(of call: OpaquePointer?) throws(CallFailure) {
        guard let joined = of(call), joined.rows > 0 else { return }
        joined.firstByte += joined.length(2 * joined.firstRow + 1) + (joined.rows > 1 ? joined.length(2 * joined.firstRow + 2) : 0)
        joined.firstRow += 1
        if 2 * joined.firstByte > joined.content.count {
            _ = try joined.content.replace(0..<joined.firstByte, withSpaceFor: 0)
            joined.firstByte = 0
        }
        if joined.firstRow > joined.rows {
            _ = try joined.lengths.replace(0..<8 * joined.firstRow, withSpaceFor: 0)
            joined.firstRow = 0
        }
    }

    /// Sets the result: text (NULL without rows) or a JSONB container. A function with user data returns the container as JSON text.
    ///
    /// - Parameter isLast: true for the final call, which frees the state.
    static func give(to call: OpaquePointer?, in container: JSONB.Kind?, isLast: Bool) {
        defer { if isLast { slot(call, makes: false)?.pointee.take()?.release() } }
        let joined = of(call)
        if container == nil, joined?.rows ?? 0 == 0 { return }
        CallFailure.reporting(to: call) { () throws(CallFailure) in
            var result = SQLBytes(for: call)
            if let joined { try result.append(joined.content.bytes[joined.firstByte...]) }
            if let container { try JSONB.putHeader(container, size: result.count, at: 0..<0, in: &result) }
            guard container != nil, sqlite3_user_data(call) != nil else { return result.give(to: call, asText: container == nil) }
            var text = SQLBytes(for: call)
            try JSONBText(bytes: result.bytes).write(to: &text)
            _ = consume result
            text.give(to: call, asText: true)
            sqlite3_result_subtype(call, JSONBFunctions.subtype)
        }
    }
}
