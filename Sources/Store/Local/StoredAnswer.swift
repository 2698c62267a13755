import PatinaCore

/// What the `RequestLog` stores of a transaction's outcome.
///
/// The encoding: the version plus one (or zero), the timestamp, and each result. A result is the number of affected rows, then 0 for no
/// rows, 1 followed by the rows, or 2 for rows that were too large to store. Optional fields follow, which earlier releases ignore: a byte
/// of flags, the writer (1), and the sorted digest with its length (2).
struct StoredAnswer {
    /// The maximum size of an encoding. Returned rows are stored only if they fit.
    static let byteLimit = 64 << 10

    var outcome: TransactionOutcome
    /// The actor of the version. It is set only once a restore has replaced the database that committed it.
    var writer: ActorID?
    /// `RequestDigest.sorted`, if it differs from the digest of the entry.
    var sortedDigest: [UInt8]?

    init(_ outcome: TransactionOutcome, sortedDigest: [UInt8]?) { (self.outcome, self.sortedDigest) = (outcome, sortedDigest) }

    init(bytes: [UInt8]) throws(MalformedInput) {
        var reader = ByteReader(bytes)
        let version = try reader.readVarint()
        let timestamp = HybridTimestamp(ntp64: try reader.readUInt64())
        var results: [StatementResult] = []
        for _ in 0..<(try reader.readCount(limit: bytes.count, of: "results")) {
            var result = StatementResult(rowsAffected: Int(clamping: try reader.readVarint()), duration: .zero)
            let kind = try reader.readByte()
            result.areRowsLost = kind == 2
            if kind == 1 { result.rows = try Self.readRows(&reader) }
            results.append(result)
        }
        outcome = TransactionOutcome(results: results, version: version == 0 ? nil : version - 1, timestamp: timestamp, chunks: [])
        outcome.isRepeated = true
        let flags = reader.isAtEnd ? 0 : try reader.readByte()
        if flags & 1 != 0 { writer = try reader.readActor() }
        if flags & 2 != 0 { sortedDigest = Array(try reader.readBytes()) }
    }

    private static func readRows(_ reader: inout ByteReader) throws(MalformedInput) -> ReturnedRows {
        var returned = ReturnedRows(columns: [], rows: [])
        for _ in 0..<(try reader.readCount(limit: byteLimit, of: "columns")) { returned.columns.append(try reader.readString()) }
        for _ in 0..<(try reader.readCount(limit: byteLimit, of: "rows")) {
            var row: [Value] = []
            for _ in returned.columns { row.append(try ValueCodec.read(from: &reader)) }
            returned.rows.append(row)
        }
        return returned
    }

    var bytes: [UInt8] {
        var output = ByteWriter()
        write(to: &output, withRows: true)
        if output.bytes.count > Self.byteLimit {
            output = ByteWriter()
            write(to: &output, withRows: false)
        }
        let flags: UInt8 = (writer == nil ? 0 : 1) | (sortedDigest == nil ? 0 : 2)
        if flags != 0 { output.write(flags) }
        if let writer { output.write(writer) }
        if let sortedDigest { output.writeBytes(sortedDigest) }
        return output.bytes
    }

    private func write(to output: inout ByteWriter, withRows: Bool) {
        output.writeVarint(outcome.version.map { $0 + 1 } ?? 0)
        output.write(outcome.timestamp.ntp64)
        output.writeVarint(UInt64(outcome.results.count))
        for result in outcome.results {
            output.writeVarint(UInt64(result.rowsAffected))
            guard withRows, let returned = result.rows else {
                output.write(UInt8(result.areRowsLost || result.rows != nil ? 2 : 0))
                continue
            }
            output.write(UInt8(1))
            output.writeVarint(UInt64(returned.columns.count))
            for column in returned.columns { output.writeString(column) }
            output.writeVarint(UInt64(returned.rows.count))
            var values: [UInt8] = []
            for value in returned.rows.joined() { ValueCodec.append(value, to: &values) }
            output.write(contentsOf: values)
        }
    }
}
