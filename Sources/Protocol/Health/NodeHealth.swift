/// The health that a node reports to the cluster: its replication state, free disk space and current problems. Unlike its attributes, it
/// changes while the node runs (`Sources/Protocol/wire-format.md`).
package struct NodeHealth: Hashable, Sendable {
    /// A problem that needs an operator's attention.
    package struct Problem: Hashable, Sendable {
        /// A one-word identifier. Newer releases may add kinds.
        package var kind: String
        package var text: String
        /// When the problem began, in milliseconds since 1970; 0 if unknown.
        package var since: UInt64

        package init(kind: String, text: String, since: UInt64 = 0) {
            self.kind = kind
            self.text = text
            self.since = since
        }
    }

    /// The maximum encoded size of a report without its schema. Problems that do not fit are omitted.
    static let byteLimit = 1_024
    static let problemLimit = 16
    /// The maximum size of a problem's text, and of any other string.
    static let textBytes = 320
    static let nameBytes = 64

    package var build = ""
    package var hasCaughtUp = true
    package var missingVersions: UInt64 = 0
    /// Sent with millisecond precision.
    package var behind = Duration.zero
    /// Sent with microsecond precision.
    package var lag99: Duration?
    package var freeBytes: UInt64?
    package var problems: [Problem] = []
    /// Nil for releases before 0.5.0, and until the node has examined its tables.
    package var schema: SchemaHealth?
    /// Nil without `MemberFeatures.checkEvidence`, and until the agent has loaded its registrations.
    package var checks: CheckEvidence?

    package init() {}
}

// MARK: Change detection

extension NodeHealth {
    enum Change: Comparable {
        case none
        /// Only numbers have drifted.
        case minor
        /// An operator may have to act on the change.
        case serious
    }

    /// Always compares with the last published report, so that a value that hovers around a threshold is not published again and again.
    func change(since published: NodeHealth) -> Change {
        func differs(_ left: UInt64?, _ right: UInt64?, percent: UInt64, least: UInt64 = 0) -> Bool {
            let (low, high) = (min(left ?? 0, right ?? 0), max(left ?? 0, right ?? 0))
            return high - low > max(least, low / 100 * percent)
        }
        let lags = (lag99.map(\.wholeMicroseconds), published.lag99.map(\.wholeMicroseconds))
        if build != published.build || hasCaughtUp != published.hasCaughtUp || !problems.elementsEqual(published.problems, by: Self.isAlike)
            || differs(behind.wholeMicroseconds, published.behind.wholeMicroseconds, percent: 100)
            || differs(lags.0, lags.1, percent: 100, least: 1_000_000) || differs(freeBytes, published.freeBytes, percent: 25)
            || schema.map({ published.schema?.isAlike($0) != true }) == true
            // Peers that trust the checks do not ask, so a lost warning is repeated.
            || checks != published.checks || checks?.state == .unpublished
        {
            return .serious
        }
        let hasDrifted =
            problems != published.problems || behind != published.behind || differs(missingVersions, published.missingVersions, percent: 10)
            || (lag99 == nil) != (published.lag99 == nil) || differs(lags.0, lags.1, percent: 50, least: 2_000)
            || differs(freeBytes, published.freeBytes, percent: 2) || schema != published.schema
        return hasDrifted ? .minor : .none
    }

    /// True if two problems differ only in their numbers.
    private static func isAlike(_ left: Problem, _ right: Problem) -> Bool {
        func words(_ text: String) -> [UInt8] { text.utf8.filter { !(UInt8(ascii: "0")...UInt8(ascii: "9")).contains($0) } }
        return left.kind == right.kind && (left.text == right.text || words(left.text) == words(right.text))
    }
}

// MARK: Bytes

extension NodeHealth {
    func write(to writer: inout ByteWriter) {
        writer.writeRecord { fields in
            let start = fields.count
            fields.writePlain(build, limit: Self.nameBytes)
            fields.write((hasCaughtUp ? 1 : 0) | (checks?.state.rawValue ?? 0) << 1)
            fields.writeVarint(missingVersions)
            fields.writeVarint(behind.wholeMicroseconds / 1_000)
            fields.writeVarint(lag99.map { $0.wholeMicroseconds + 1 } ?? 0)
            fields.writeVarint(freeBytes.map { min($0, .max - 1) + 1 } ?? 0)
            var list = ByteWriter()
            var count: UInt64 = 0
            // Earlier releases reject a larger report, so the setbacks take their space from the problems.
            var setbacks = ByteWriter()
            checks?.writeSetbacks(to: &setbacks)
            let limit = Self.byteLimit - setbacks.count
            for problem in problemsByRank.prefix(Self.problemLimit) {
                let before = list.count
                list.writeRecord { record in
                    record.writePlain(problem.kind, limit: Self.nameBytes)
                    record.writePlain(problem.text, limit: Self.textBytes)
                    record.writeVarint(problem.since)
                }
                if fields.count - start + 1 + list.count > limit { list.truncate(to: before) } else { count += 1 }
            }
            fields.writeVarint(count)
            fields.write(contentsOf: list.bytes)
            schema?.write(to: &fields)
            guard let checks else { return }
            if schema == nil { fields.writeRecord { _ in } }
            checks.write(to: &fields)
        }
    }

    /// The first problem of each kind comes first, so that many of one kind cannot hide another.
    private var problemsByRank: [Problem] {
        var (first, rest): ([Problem], [Problem]) = ([], [])
        for problem in problems {
            if first.contains(where: { $0.kind == problem.kind }) { rest.append(problem) } else { first.append(problem) }
        }
        return first + rest
    }

    init(from reader: inout ByteReader) throws(MalformedInput) {
        var fields = try reader.readRecord()
        build = try fields.readPlain(limit: Self.nameBytes)
        let flags = try fields.readByte()
        hasCaughtUp = flags & 1 == 1
        missingVersions = try fields.readClampedNumber()
        behind = try fields.readMilliseconds()
        let (lag, free) = (try fields.readClampedNumber(), try fields.readClampedNumber())
        lag99 = lag == 0 ? nil : .microseconds(Int64(lag - 1))
        freeBytes = free == 0 ? nil : free - 1
        for _ in 0..<(try fields.readCount(limit: Self.problemLimit, of: "problems")) {
            var record = try fields.readRecord()
            let (kind, text) = (try record.readPlain(limit: Self.nameBytes), try record.readPlain(limit: Self.textBytes))
            // Clamp to the last millisecond that a timestamp can represent.
            problems.append(Problem(kind: kind, text: text, since: min(try record.readVarint(), UInt64(UInt32.max) * 1_000)))
        }
        if !fields.isAtEnd { schema = try? SchemaHealth(from: &fields) }
        if let state = CheckEvidence.State(rawValue: flags >> 1 & 3) { checks = try? CheckEvidence(state, from: &fields) }
    }
}

extension Duration {
    /// 0 for negative durations.
    var wholeMicroseconds: UInt64 { UInt64(clamping: nanoseconds / 1_000) }
}

extension ByteWriter {
    mutating func writePlain(_ text: String, limit: Int) { writeString(plainText(text, limit: limit)) }
}

extension ByteReader {
    /// Reads any bytes as text that is safe to print on a terminal.
    mutating func readPlain(limit: Int) throws(MalformedInput) -> String {
        plainText(String(decoding: try readBytes().prefix(limit + 4), as: UTF8.self), limit: limit)
    }

    /// Reads a number, clamped to 2^53 so that every JSON reader can represent it.
    mutating func readClampedNumber() throws(MalformedInput) -> UInt64 { min(try readVarint(), 1 << 53) }

    /// Reads a duration, clamped to about 34 years.
    mutating func readMilliseconds() throws(MalformedInput) -> Duration { .milliseconds(Int64(min(try readVarint(), 1 << 40))) }
}

/// Truncates text to `limit` bytes, and replaces control, bidirectional and invisible characters with spaces.
func plainText(_ text: String, limit: Int) -> String {
    if text.utf8.count <= limit, text.utf8.allSatisfy({ $0 >= 0x20 && $0 < 0x7F }) { return text }
    let mark = text.utf8.count > limit ? "..." : ""
    var remaining = limit - mark.utf8.count
    var plain = String.UnicodeScalarView()
    for scalar in text.unicodeScalars {
        remaining -= UTF8.width(scalar)
        guard remaining >= 0 else { break }
        switch scalar.value {
        case ..<0x20, 0x7F...0x9F, 0x61C, 0x200B...0x200F, 0x2028...0x202E, 0x2060...0x206F, 0xFEFF, 0xE0000...0xE007F: plain.append(" ")
        default: plain.append(scalar)
        }
    }
    return String(plain) + mark
}
