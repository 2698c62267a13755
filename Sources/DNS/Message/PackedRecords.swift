import PatinaCore

/// The pre-encoded records of one service. Each response takes a random sample of as many as fit, so its cost does not depend on the number
/// of instances.
///
/// It handles uniform answers only: addresses, or SRV records with their additional records. It is confined to one thread.
final class PackedRecords {
    private struct Entry {
        /// The offset of its bytes: the record without its owner name, followed by its additional records.
        var start: UInt32
        /// The sizes of the record and of its additional records.
        var recordBytes: UInt32
        var companionBytes: UInt32
        /// The size of both without name compression.
        var plainBytes: UInt32
        var companions: UInt16
        /// The number of additional records whose owner is the SRV target, and can therefore be a two-byte pointer.
        var pointers: UInt16
        /// Equal for entries that have the same additional records.
        var group: UInt32
        /// The record's index in `source`.
        var place: UInt32
        /// The record's target still needs to be resolved.
        var isOpen: Bool
    }

    /// The result of sampling for one query.
    enum Answer {
        case message([UInt8])
        /// Some sampled targets need to be resolved, so the records must be completed and encoded individually.
        case records(DNSAnswer)
    }

    /// The size of the header, which is also the offset of the question's name.
    private static let header = 12
    /// The offsets of a record's data and of an SRV target, measured from the end of the owner name.
    private static let beforeData = 10
    private static let beforeTarget = 16
    /// The largest offset that a pointer can hold (RFC 1035, section 4.1.4).
    private static let farthest = 0x3FFF

    private let bytes: [UInt8]
    /// Shuffled in place. Any order is a valid starting point for the next sample.
    private var entries: [Entry]
    private let isAddresses: Bool
    /// Some entries share additional records, which a truncated response includes only once.
    private let hasGroups: Bool
    /// The original records, kept only if some targets need resolving.
    private let source: DNSAnswer?

    /// Returns nil if the answer is not uniform.
    init?(_ answer: DNSAnswer, to question: DNSName) {
        guard answer.isShuffled, answer.code == .success, !answer.answers.isEmpty, answer.authority.isEmpty else { return nil }
        isAddresses = answer.additional.isEmpty
        guard isAddresses || answer.additional.count == answer.answers.count else { return nil }
        var writer = DNSWriter(shortens: false)
        var entries: [Entry] = []
        entries.reserveCapacity(answer.answers.count)
        var groups: [[DNSRecord]: UInt32] = [:]
        for (place, record) in answer.answers.enumerated() {
            var target: DNSName?
            switch record.content {
            case .address where isAddresses: break
            case .service(_, _, _, let name) where !isAddresses: target = name
            default: return nil
            }
            guard record.owner == nil else { return nil }
            let start = writer.bytes.count
            writer.body(of: record)
            let recordBytes = writer.bytes.count - start
            var plainBytes = record.plainLength(question)
            let companions = isAddresses ? [] : answer.additional[place]
            var pointers = 0
            for companion in companions {
                plainBytes += companion.plainLength(question)
                if companion.owner == target {
                    pointers += 1
                    writer.pointer(to: 0)
                } else {
                    writer.name(companion.owner ?? question)
                }
                writer.body(of: companion)
            }
            let group = groups[companions] ?? UInt32(groups.count)
            groups[companions] = group
            let isOpen = answer.leadsToNames && !companions.contains { $0.type != .txt }
            entries.append(
                Entry(
                    start: UInt32(start), recordBytes: UInt32(recordBytes),
                    companionBytes: UInt32(writer.bytes.count - start - recordBytes), plainBytes: UInt32(plainBytes),
                    companions: UInt16(clamping: companions.count), pointers: UInt16(clamping: pointers), group: group,
                    place: UInt32(place), isOpen: isOpen))
        }
        bytes = writer.bytes
        self.entries = entries
        hasGroups = !isAddresses && groups.count < entries.count
        source = answer.leadsToNames ? answer : nil
    }

    // MARK: Answers

    /// A sample: the first `count` entries after shuffling.
    private struct Draw {
        var count = 0
        /// The sample includes all answers.
        var isWhole = false
        /// Shared additional records are repeated for each entry.
        var repeats = false
    }

    /// Builds a response from a fresh random sample.
    ///
    /// - Parameter addressLimit: the maximum number of addresses; 0 for no limit.
    func answer(
        to query: DNSQuery, _ rules: DNSReply.Rules, over transport: DNSReply.Transport, addressLimit: Int, _ random: inout Random
    ) -> Answer {
        let bytes = reply(to: query, rules, over: transport, addressLimit: addressLimit, &random)
        guard let source else { return .message(bytes) }
        // Take one more than fitted, because records that are encoded individually may be smaller.
        let count = min(entries.count, Int(bytes[6]) << 8 + Int(bytes[7]) + 1)
        guard entries[..<count].contains(where: \.isOpen) else { return .message(bytes) }
        var drawn = source
        drawn.total = entries.count
        drawn.answers = entries[..<count].map { source.answers[Int($0.place)] }
        drawn.additional = entries[..<count].map { source.additional[Int($0.place)] }
        return .records(drawn)
    }

    /// Encodes a response without resolving any target.
    func reply(
        to query: DNSQuery, _ rules: DNSReply.Rules, over transport: DNSReply.Transport, addressLimit: Int, _ random: inout Random
    ) -> [UInt8] {
        let start = Self.header + query.name.bytes.count + 4
        let edns = query.edns.map(DNSWriter.length) ?? 0
        let all = isAddresses && addressLimit > 0 ? min(entries.count, addressLimit) : entries.count
        let isPlain = DNSReply.isPlain(query, over: transport) && all > rules.plainAnswers
        let space = DNSReply.limit(of: query, over: transport) - edns
        let draw = draw(isPlain ? rules.plainAnswers : all, of: all, behind: start, isPlain: isPlain, space: space, &random)
        // If not even one answer fits, the client must retry over TCP.
        let isCut = draw.count == 0 || (!draw.isWhole && rules.marksCut)
        var writer = DNSWriter(shortens: false, capacity: min(space, start + draw.count * 80) + edns)
        let flags = DNSReply.flags(query, .success, isAuthoritative: true, isCut: isCut, rules)
        writer.header(id: query.id, flags: flags, questions: 1, answers: draw.count, authority: 0, additional: 0)
        writer.question(query.name, query.type.rawValue, query.recordClass)
        let companions = write(draw, behind: start, to: &writer)
        writer.end(additional: companions, query.edns)
        return writer.bytes
    }

    /// Samples entries without replacement until the next one does not fit.
    ///
    /// - Parameters:
    ///   - most: the number wanted, out of `all`.
    ///   - start: the offset of the first answer.
    ///   - isPlain: count sizes without name compression.
    ///   - space: the maximum size of the message.
    private func draw(
        _ most: Int, of all: Int, behind start: Int, isPlain: Bool, space: Int, _ random: inout Random
    ) -> Draw {
        var draw = Draw()
        // `size` counts shared additional records once, and `repeated` once per entry.
        var (size, repeated, place) = (start, start, start)
        var known = Set<UInt32>()
        while draw.count < most {
            entries.swapAt(draw.count, draw.count + random.below(entries.count - draw.count))
            let entry = entries[draw.count]
            let companions = companionBytes(of: entry, at: place)
            place += 2 + Int(entry.recordBytes)
            if isPlain {
                size += Int(entry.plainBytes)
            } else {
                let isNew = !hasGroups || known.insert(entry.group).inserted
                size += 2 + Int(entry.recordBytes) + (isNew ? companions : 0)
            }
            repeated += 2 + Int(entry.recordBytes) + companions
            guard size <= space || (draw.count == 0 && repeated <= space) else { break }
            draw.count += 1
        }
        draw.isWhole = draw.count == all
        draw.repeats = draw.isWhole && repeated <= space
        return draw
    }

    /// - Parameter place: the record's offset in the message. A pointer cannot reach a target beyond the maximum offset.
    private func companionBytes(of entry: Entry, at place: Int) -> Int {
        guard entry.pointers > 0, place + 2 + Self.beforeTarget > Self.farthest else { return Int(entry.companionBytes) }
        return Int(entry.companionBytes) + Int(entry.pointers) * (Int(entry.recordBytes) - Self.beforeTarget - 2)
    }

    /// - Returns: the number of additional records written.
    private func write(_ draw: Draw, behind start: Int, to writer: inout DNSWriter) -> Int {
        for entry in entries[..<draw.count] {
            writer.pointer(to: Self.header)
            writer.copy(bytes[Int(entry.start)..<Int(entry.start + entry.recordBytes)])
        }
        guard !isAddresses else { return 0 }
        var (companions, place) = (0, start)
        var known = Set<UInt32>()
        for entry in entries[..<draw.count] {
            let target = place + 2 + Self.beforeTarget
            place += 2 + Int(entry.recordBytes)
            guard draw.repeats || !hasGroups || known.insert(entry.group).inserted else { continue }
            companions += Int(entry.companions)
            write(companionsOf: entry, target: target, to: &writer)
        }
        return companions
    }

    private func write(companionsOf entry: Entry, target: Int, to writer: inout DNSWriter) {
        var position = Int(entry.start + entry.recordBytes)
        let end = position + Int(entry.companionBytes)
        while position < end {
            let start = position
            if bytes[position] >= 0xC0 {
                if target <= Self.farthest {
                    writer.pointer(to: target)
                } else {
                    writer.copy(bytes[(Int(entry.start) + Self.beforeTarget)..<Int(entry.start + entry.recordBytes)])
                }
                position += 2
            } else {
                while bytes[position] > 0 { position += 1 + Int(bytes[position]) }
                position += 1
                writer.copy(bytes[start..<position])
            }
            let length = Int(bytes[position + Self.beforeData - 2]) << 8 | Int(bytes[position + Self.beforeData - 1])
            writer.copy(bytes[position..<(position + Self.beforeData + length)])
            position += Self.beforeData + length
        }
    }

    /// A random sample of the addresses; empty for SRV records.
    func addresses(atMost limit: Int, _ random: inout Random) -> [Address] {
        guard isAddresses else { return [] }
        return (0..<min(limit, entries.count)).map { place in
            entries.swapAt(place, place + random.below(entries.count - place))
            let entry = entries[place]
            let data = bytes[(Int(entry.start) + Self.beforeData)..<Int(entry.start + entry.recordBytes)]
            func number(_ part: ArraySlice<UInt8>) -> UInt64 { part.reduce(0) { $0 << 8 | UInt64($1) } }
            if data.count == 4 { return Address(ipv4: UInt32(number(data)), port: 0) }
            return Address(high: number(data.prefix(8)), low: number(data.suffix(8)), port: 0)
        }
    }
}
