import CSQLite
import PatinaCore

/// Checksums of some database pages from the time when a WAL started, stored beside the `LogMark`. They can prove that the WAL belongs to
/// another database file, which SQLite does not check.
///
/// While a WAL is in use, only its own frames reach the database, and a power loss may leave any sector of a page unwritten. So each sector
/// must match either the witness or one of the frames. The witness says nothing about other WALs, and a WAL is discarded only on this
/// proof.
struct PageWitness: Hashable {
    /// The recorded state of one page.
    struct Witnessed: Hashable {
        /// Counts from 1.
        var number: UInt32
        /// A checksum of each eighth of the page, which is one disk sector in a page of 4,096 bytes.
        var sectors: [UInt64]
    }

    /// The WAL that the witness applies to.
    private(set) var salts: UInt64
    /// How many of its frames were checkpointed at that time: all of them, or none after a reset.
    private(set) var frames: UInt32
    /// The sampled pages. There is at least one.
    private(set) var pages: [Witnessed]

    static let pageLimit = 32
    private static let sectorsOfPage = 8
    private static let pageWords = 1 + sectorsOfPage
    static let recordBytes = 8 * (3 + pageWords * pageLimit + 2)
    private static let magic: UInt64 = 0x7061_7469_6E61_5032

    /// Samples the pages of the newest few frames after a complete checkpoint. Returns nil when they cannot be read.
    ///
    /// - Parameter index: gives the frames' page numbers without a system call; any page will do. If nil, the WAL is read.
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

    /// Carries the witness over to the next WAL. Returns nil unless the previous WAL ended with this checkpoint, since another program has
    /// then checkpointed the later frames.
    func found(by next: UInt64, after previous: (salts: UInt64, frames: UInt32)) -> PageWitness? {
        guard previous == (salts, frames), WALIndex.isNext(next, to: salts) else { return nil }
        var found = self
        (found.salts, found.frames) = (next, 0)
        return found
    }

    /// Returns nil unless the bytes are an intact record.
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

    /// True when the database file is provably not the one that the WAL was started for.
    func isContradicted(by connection: Connection) -> Bool {
        guard let index = WALIndex(connection), index.frames > 0, index.salts == salts, let log = connection.logFile,
            let database = connection.databaseFile, let pageBytes = WALHeader.readPageBytes(log, database)
        else { return false }
        // Free pages may have been truncated, and may have reappeared as a hole.
        let hole = Self.sectors([UInt8](repeating: 0, count: Int(pageBytes)))[0]
        var foreign: [UInt32: [UInt64?]] = [:]
        for page in pages where page.number <= index.pages {
            guard let present = Self.sectors(of: page.number, database, pageBytes: pageBytes) else { continue }
            let changed = zip(present, page.sectors).map { $0 == $1 || $0 == hole ? nil : $0 }
            if changed.contains(where: { $0 != nil }) { foreign[page.number] = changed }
        }
        // Frames beyond SQLite's end count too, because they may have been checkpointed before the WAL was damaged.
        var frame: Int64 = 0
        while !foreign.isEmpty, WALHeader.hasFrame(log, of: salts, in: frame..<frame + 1, pageBytes: pageBytes) || frame < index.frames {
            defer { frame += 1 }
            guard let number = WALHeader.readPage(log, ofFrame: frame, pageBytes: pageBytes), let changed = foreign[number] else {
                continue
            }
            let moved = WALHeader.readContent(log, ofFrame: frame, pageBytes: pageBytes).map(Self.sectors)
            let left = zip(changed, moved ?? []).map { $0 == $1 ? nil : $0 }
            // An eighth of a larger page spans several sectors, and may itself be torn.
            let isExplained = pageBytes > 4_096 || left.allSatisfy { $0 == nil }
            foreign[number] = isExplained ? nil : left
        }
        return !foreign.isEmpty
    }

    private static func sectors(of page: UInt32, _ database: UnsafeMutablePointer<sqlite3_file>, pageBytes: Int64) -> [UInt64]? {
        WALHeader.read(database, Int(pageBytes), at: (Int64(page) - 1) * pageBytes).map(sectors)
    }

    /// Hashes two sectors at a time, which hides the latency of the multiplications.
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
