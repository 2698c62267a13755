import CSQLite

/// Reads and verifies the header and frames of a WAL file ("The WAL File Format" in https://www.sqlite.org/fileformat2.html).
///
/// The store uses this to detect a WAL that was damaged or replaced, which SQLite would silently treat as shorter.
package enum WALHeader {
    private static let headerBytes = 32
    private static let frameHeaderBytes: Int64 = 24
    /// The lowest bit gives the byte order of the checksums.
    private static let magic: UInt32 = 0x377F_0682

    /// The salts in the header; nil when it is damaged.
    package static func readSalts(_ log: UnsafeMutablePointer<sqlite3_file>) -> UInt64? {
        guard let header = read(log, headerBytes, at: 0), word(header, 0) & ~1 == magic,
            checksum(header[..<24], isBigEndian: word(header, 0) & 1 == 1, after: (0, 0)) == (word(header, 6), word(header, 7))
        else { return nil }
        return header.withUnsafeBytes { $0.loadUnaligned(fromByteOffset: 16, as: UInt64.self) }
    }

    private static func word(_ bytes: [UInt8], _ index: Int) -> UInt32 {
        UInt32(bigEndian: bytes.withUnsafeBytes { $0.loadUnaligned(fromByteOffset: 4 * index, as: UInt32.self) })
    }

    /// Each checksum continues from the previous one.
    private static func checksum(_ bytes: ArraySlice<UInt8>, isBigEndian: Bool, after previous: (UInt32, UInt32)) -> (UInt32, UInt32) {
        bytes.withUnsafeBytes { buffer in
            func word(_ offset: Int) -> UInt32 {
                let value = buffer.loadUnaligned(fromByteOffset: offset, as: UInt32.self)
                return isBigEndian ? UInt32(bigEndian: value) : UInt32(littleEndian: value)
            }
            var sum = previous
            for offset in stride(from: 0, to: buffer.count - 7, by: 8) {
                sum.0 &+= word(offset) &+ sum.1
                sum.1 &+= word(offset + 4) &+ sum.0
            }
            return sum
        }
    }

    /// False if the WAL file was truncated or overwritten where SQLite still needs it. Checks the header, the first and last frames that
    /// are not checkpointed, and one more frame.
    package static func holds(_ connection: Connection, frame known: UInt32? = nil) -> Bool {
        guard let index = WALIndex(connection), let log = connection.logFile else { return true }
        let (salts, frames) = index.position
        let backfilled = index.backfilled
        guard frames > backfilled else { return true }
        let pageBytes = index.pageBytes
        let isSound =
            readSalts(log) == salts
            && [backfilled, frames - 1, known ?? backfilled].allSatisfy { isWhole(log, frame: Int64($0), of: salts, pageBytes: pageBytes) }
        // Another process may have reset the WAL in the meantime.
        return isSound || index.position.salts != salts
    }

    /// True if the frame's checksum is valid. Zeroed frames would pass that test, so the salts are checked too.
    private static func isWhole(_ log: UnsafeMutablePointer<sqlite3_file>, frame: Int64, of salts: UInt64, pageBytes: Int64) -> Bool {
        guard hasFrame(log, of: salts, in: frame..<frame + 1, pageBytes: pageBytes) else { return false }
        let place = Int64(headerBytes) + frame * (frameHeaderBytes + pageBytes)
        // The WAL header and a frame header both end with their checksum.
        let previous = frame == 0 ? read(log, 8, at: Int64(headerBytes) - 8) : read(log, 8, at: place - pageBytes - 8)
        guard let previous, let start = read(log, 4, at: 0), let bytes = read(log, Int(frameHeaderBytes + pageBytes), at: place) else {
            return false
        }
        let isBigEndian = word(start, 0) & 1 == 1
        let ofHeader = checksum(bytes[..<8], isBigEndian: isBigEndian, after: (word(previous, 0), word(previous, 1)))
        return checksum(bytes[Int(frameHeaderBytes)...], isBigEndian: isBigEndian, after: ofHeader) == (word(bytes, 4), word(bytes, 5))
    }

    /// Overwrites the WAL header with zeros and syncs it.
    package static func erase(_ connection: Connection) throws(StoreError) {
        guard let log = connection.logFile else { return }
        let zeros = [UInt8](repeating: 0, count: headerBytes)
        let code = zeros.withUnsafeBytes { log.pointee.pMethods.pointee.xWrite(log, $0.baseAddress, Int32($0.count), 0) }
        guard code == SQLITE_OK else {
            throw .sqlite(code: code, message: "\(connection.name): the write-ahead log cannot be written", sql: nil)
        }
        try connection.sync(log)
    }

    /// The page size from the WAL header, or from the database header if that is damaged; nil if neither is valid.
    package static func readPageBytes(
        _ log: UnsafeMutablePointer<sqlite3_file>, _ database: UnsafeMutablePointer<sqlite3_file>?
    ) -> Int64? {
        let fromLog = readSalts(log) == nil ? nil : read(log, 4, at: 8).map { $0.reduce(Int64(0)) { $0 << 8 | Int64($1) } }
        // In the database header, 1 means 65,536.
        let fromDatabase = database.flatMap { read($0, 2, at: 16) }.map { $0 == [0, 1] ? 65_536 : Int64($0[0]) << 8 | Int64($0[1]) }
        return [fromLog, fromDatabase].compactMap(\.self).first { (512...65_536).contains($0) }
    }

    /// True if one of the frames has these salts. Usually the first or second frame matches.
    package static func hasFrame(
        _ log: UnsafeMutablePointer<sqlite3_file>, of salts: UInt64, in frames: Range<Int64>, pageBytes: Int64
    ) -> Bool {
        frames.contains { frame in
            let offset = Int64(headerBytes) + frame * (frameHeaderBytes + pageBytes)
            guard let header = read(log, Int(frameHeaderBytes), at: offset) else { return false }
            return header.withUnsafeBytes { $0.loadUnaligned(fromByteOffset: 8, as: UInt64.self) } == salts
        }
    }

    /// The number of the page that a frame holds, from 1; frames count from 0.
    package static func readPage(_ log: UnsafeMutablePointer<sqlite3_file>, ofFrame frame: Int64, pageBytes: Int64) -> UInt32? {
        read(log, 4, at: Int64(headerBytes) + frame * (frameHeaderBytes + pageBytes)).map { $0.reduce(0) { $0 << 8 | UInt32($1) } }
    }

    package static func readContent(_ log: UnsafeMutablePointer<sqlite3_file>, ofFrame frame: Int64, pageBytes: Int64) -> [UInt8]? {
        read(log, Int(pageBytes), at: offset(ofPageIn: frame, pageBytes: pageBytes))
    }

    package static func offset(ofPageIn frame: Int64, pageBytes: Int64) -> Int64 {
        Int64(headerBytes) + frame * (frameHeaderBytes + pageBytes) + frameHeaderBytes
    }

    package static func read(_ log: UnsafeMutablePointer<sqlite3_file>, _ count: Int, at offset: Int64) -> [UInt8]? {
        var bytes = [UInt8](repeating: 0, count: count)
        let code = bytes.withUnsafeMutableBytes { log.pointee.pMethods.pointee.xRead(log, $0.baseAddress, Int32(count), offset) }
        return code == SQLITE_OK ? bytes : nil
    }
}
