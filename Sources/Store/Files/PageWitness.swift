import CSQLite
import PatinaCore

/// Some pages of the database as a write-ahead log found them when it began, kept beside the `LogMark`. They can prove that the log belongs
/// to another database: SQLite puts any log over any file.
///
/// While a log is in use, of whatever program, only its own frames reach the database, and a power loss may leave any sectors of a page as
/// they were. So each sector is as the log found it, or as one of its frames has it, or somebody has put it there past SQLite. Of any other
/// log the witness says nothing, and nothing less than this proof costs anybody a log.
struct PageWitness: Hashable {
    /// A page as it was.
    struct Witnessed: Hashable {
        /// Counts from 1.
        var number: UInt32
        /// Of each eighth of the page, which is a sector of the disk in a page of 4,096 bytes.
        var sectors: [UInt64]
    }

    /// The log that they are about.
    private(set) var salts: UInt64
    /// How much of it was in the database at that time: all of it, or nothing once the log has begun anew.
    private(set) var frames: UInt32
    /// At least one.
    private(set) var pages: [Witnessed]

    static let pageLimit = 32
    private static let sectorsOfPage = 8
    private static let pageWords = 1 + sectorsOfPage
    static let recordBytes = 8 * (3 + pageWords * pageLimit + 2)
    private static let magic: UInt64 = 0x7061_7469_6E61_5032

    /// What a complete checkpoint of so many frames has left: the pages of the newest frame and of some before it. Nil when they cannot be
    /// read.
    ///
    /// - Parameter index: tells which pages the frames have, without a system call; any page is a witness. Nil: the log is asked.
    init?(_ connection: Connection, salts: UInt64, frames: UInt32, index: WALIndex? = nil) {
        guard frames > 0, let log = connection.logFile, let database = connection.databaseFile,
            let pageBytes = WALHeader.readPageBytes(log, database)
        else { return nil }
        (self.salts, self.frames, pages) = (salts, frames, [])
        let distance = max(1, frames / UInt32(Self.pageLimit))
        for back in stride(from: 0, to: frames, by: Int(distance)).prefix(Self.pageLimit) {
            let frame = Int64(frames - 1 - back)
            let hint = index?.page(ofFrame: Int(frame)).flatMap { $0 > 0 ? $0 : nil }
            if pages.contains(where: { $0.number == hint }) { continue }
            guard let number = hint ?? WALHeader.readPage(log, ofFrame: frame, pageBytes: pageBytes),
                let sectors = Self.sectors(of: number, database, pageBytes: pageBytes)
            else { return nil }
            if !pages.contains(where: { $0.number == number }) { pages.append(Witnessed(number: number, sectors: sectors)) }
        }
    }

    /// The same pages as the next log found them. Nil unless the former one had ended with that checkpoint: what came later, another
    /// program has moved.
    func found(by next: UInt64, after former: (salts: UInt64, frames: UInt32)) -> PageWitness? {
        guard former == (salts, frames), WALIndex.isNext(next, to: salts) else { return nil }
        var found = self
        (found.salts, found.frames) = (next, 0)
        return found
    }

    /// Nil when the bytes are no whole record.
    init?(_ bytes: [UInt8]) {
        let words = bytes.withUnsafeBytes { buffer in
            (0..<buffer.count / 8).map { UInt64(littleEndian: buffer.loadUnaligned(fromByteOffset: 8 * $0, as: UInt64.self)) }
        }
        let sum = Self.fingerprint(Array(words.dropLast(2)))
        guard words[0] == Self.magic, words.suffix(2) == [sum.high, sum.low] else { return nil }
        salts = words[1]
        frames = UInt32(truncatingIfNeeded: words[2])
        pages = stride(from: 3, to: words.count - 2, by: Self.pageWords).compactMap { place in
            guard words[place] > 0 else { return nil }
            return Witnessed(
                number: UInt32(truncatingIfNeeded: words[place]), sectors: Array(words[(place + 1)..<(place + Self.pageWords)]))
        }
    }

    /// Magic, salts, frames, pages with their contents, zeros, checksum; little endian.
    var bytes: [UInt8] {
        var words = [Self.magic, salts, UInt64(frames)] + pages.flatMap { [UInt64($0.number)] + $0.sectors }
        words += [UInt64](repeating: 0, count: Self.recordBytes / 8 - 2 - words.count)
        let sum = Self.fingerprint(words)
        return (words + [sum.high, sum.low]).map { $0.littleEndian }.withUnsafeBytes { Array($0) }
    }

    /// True when the database is proven to be another one than the log was begun for.
    func isContradicted(by connection: Connection) -> Bool {
        guard let index = WALIndex(connection), index.frames > 0, index.salts == salts, let log = connection.logFile,
            let database = connection.databaseFile, let pageBytes = WALHeader.readPageBytes(log, database)
        else { return false }
        // What the database no longer needed may have been cut off, and may be there again as a hole.
        let hole = Self.sectors([UInt8](repeating: 0, count: Int(pageBytes)))[0]
        var foreign: [UInt32: [UInt64?]] = [:]
        for page in pages where page.number <= index.pages {
            guard let present = Self.sectors(of: page.number, database, pageBytes: pageBytes) else { continue }
            let changed = zip(present, page.sectors).map { $0 == $1 || $0 == hole ? nil : $0 }
            if changed.contains(where: { $0 != nil }) { foreign[page.number] = changed }
        }
        // Frames behind the end that SQLite sees count as well: they may have been moved before the log was damaged.
        var frame: Int64 = 0
        while !foreign.isEmpty, WALHeader.hasFrame(log, of: salts, in: frame..<frame + 1, pageBytes: pageBytes) || frame < index.frames {
            defer { frame += 1 }
            guard let number = WALHeader.readPage(log, ofFrame: frame, pageBytes: pageBytes), let changed = foreign[number] else {
                continue
            }
            let moved = WALHeader.readContent(log, ofFrame: frame, pageBytes: pageBytes).map(Self.sectors)
            let left = zip(changed, moved ?? []).map { $0 == $1 ? nil : $0 }
            // An eighth of a larger page may be torn itself.
            let isExplained = pageBytes > 4_096 || left.allSatisfy { $0 == nil }
            foreign[number] = isExplained ? nil : left
        }
        return !foreign.isEmpty
    }

    private static func sectors(of page: UInt32, _ database: UnsafeMutablePointer<sqlite3_file>, pageBytes: Int64) -> [UInt64]? {
        WALHeader.read(database, Int(pageBytes), at: (Int64(page) - 1) * pageBytes).map(sectors)
    }

    /// Two sectors at a time: a hasher waits for its own multiplications.
    private static func sectors(_ page: [UInt8]) -> [UInt64] {
        let count = page.count / sectorsOfPage
        var sectors: [UInt64] = []
        sectors.reserveCapacity(sectorsOfPage)
        page.withUnsafeBytes { bytes in
            for sector in stride(from: 0, to: sectorsOfPage, by: 2) {
                var (one, other) = (Fingerprint.Hasher(seed: magic), Fingerprint.Hasher(seed: magic))
                for word in 0..<count / 8 {
                    let offset = sector &* count &+ 8 &* word
                    one.combine(UInt64(littleEndian: bytes.loadUnaligned(fromByteOffset: offset, as: UInt64.self)))
                    other.combine(UInt64(littleEndian: bytes.loadUnaligned(fromByteOffset: offset &+ count, as: UInt64.self)))
                }
                sectors.append(one.finish().high)
                sectors.append(other.finish().high)
            }
        }
        return sectors
    }

    private static func fingerprint(_ words: [UInt64]) -> Fingerprint {
        var hasher = Fingerprint.Hasher(seed: magic)
        for word in words { hasher.combine(word) }
        return hasher.finish()
    }
}
