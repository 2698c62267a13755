import PatinaCore

/// The records of a service as they stand in its answers, made once. An answer draws as many of them as it has room for, and costs no more
/// however many there are.
///
/// For answers that are all alike: addresses, or service records with what clients need next. Belongs to one thread.
final class PackedRecords {
    private struct Entry {
        /// Where its bytes begin: the record without its name, then the records that come with it.
        var start: UInt32
        /// Bytes of the record, and of those that come with it.
        var recordBytes: UInt32
        var companionBytes: UInt32
        /// Bytes of both when nothing is shortened.
        var plainBytes: UInt32
        var companions: UInt16
        /// Companions that have the name of the record's target, for which two bytes are enough.
        var pointers: UInt16
        /// Equal for entries with which the same comes.
        var group: UInt32
        /// Of the record in `source`.
        var place: UInt32
        /// It leads to a name whose addresses are still to be found.
        var isOpen: Bool
    }

    /// What a question gets.
    enum Answer {
        case message([UInt8])
        /// Of what was drawn something leads to a name: these records are to be completed, and written one by one.
        case records(DNSAnswer)
    }

    /// Bytes of a message before its question, and so where the question's name is.
    private static let header = 12
    /// Of a record behind its name, before the data; and before the name in the data of a service record.
    private static let beforeData = 10
    private static let beforeTarget = 16
    /// Pointers lead no farther (RFC 1035, section 4.1.4).
    private static let farthest = 0x3FFF

    private let bytes: [UInt8]
    /// In the order that the draws so far have left: any is as good as another to begin the next one with.
    private var entries: [Entry]
    private let isAddresses: Bool
    /// With some entries comes the same, which an answer that was cut has once.
    private let hasGroups: Bool
    /// The records themselves, where some lead to names. Most draws need none of them.
    private let source: DNSAnswer?

    /// Nil for answers that are not of this kind.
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

    /// What an answer has of the entries: the first ones, after each draw.
    private struct Draw {
        var count = 0
        /// Everything that belongs to the question is there.
        var isWhole = false
        /// What comes with several entries is there with each of them.
        var repeats = false
    }

    /// The answer to a question, with other records each time, or in another order.
    ///
    /// - Parameter addressLimit: of addresses in any answer; 0: all.
    func answer(
        to query: DNSQuery, _ rules: DNSReply.Rules, over transport: DNSReply.Transport, addressLimit: Int, _ random: inout Random
    ) -> Answer {
        let bytes = reply(to: query, rules, over: transport, addressLimit: addressLimit, &random)
        guard let source else { return .message(bytes) }
        // One more than was sent: written one by one they may take less.
        let count = min(entries.count, Int(bytes[6]) << 8 + Int(bytes[7]) + 1)
        guard entries[..<count].contains(where: \.isOpen) else { return .message(bytes) }
        var drawn = source
        drawn.total = entries.count
        drawn.answers = entries[..<count].map { source.answers[Int($0.place)] }
        drawn.additional = entries[..<count].map { source.additional[Int($0.place)] }
        return .records(drawn)
    }

    /// As above, where no record leads to a name.
    func reply(
        to query: DNSQuery, _ rules: DNSReply.Rules, over transport: DNSReply.Transport, addressLimit: Int, _ random: inout Random
    ) -> [UInt8] {
        let start = Self.header + query.name.bytes.count + 4
        let edns = query.edns.map(DNSWriter.length) ?? 0
        let all = isAddresses && addressLimit > 0 ? min(entries.count, addressLimit) : entries.count
        let isPlain = DNSReply.isPlain(query, over: transport) && all > rules.plainAnswers
        let room = DNSReply.limit(of: query, over: transport) - edns
        let draw = draw(isPlain ? rules.plainAnswers : all, of: all, behind: start, isPlain: isPlain, room: room, &random)
        // When not even one fits the client has to ask over TCP.
        let isCut = draw.count == 0 || (!draw.isWhole && rules.marksCut)
        var writer = DNSWriter(shortens: false, capacity: min(room, start + draw.count * 80) + edns)
        let flags = DNSReply.flags(query, .success, isAuthoritative: true, isCut: isCut, rules)
        writer.header(id: query.id, flags: flags, questions: 1, answers: draw.count, authority: 0, additional: 0)
        writer.question(query.name, query.type.rawValue, query.recordClass)
        let companions = write(draw, behind: start, to: &writer)
        writer.end(additional: companions, query.edns)
        return writer.bytes
    }

    /// Draws entries at random, none twice, until there is room for no other one.
    ///
    /// - Parameters:
    ///   - most: that are wanted, out of `all`.
    ///   - start: bytes before the first.
    ///   - isPlain: counted as if nothing were shortened.
    ///   - room: bytes of the whole message.
    private func draw(
        _ most: Int, of all: Int, behind start: Int, isPlain: Bool, room: Int, _ random: inout Random
    ) -> Draw {
        var draw = Draw()
        // With what comes along once, and with each.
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
            guard size <= room || (draw.count == 0 && repeated <= room) else { break }
            draw.count += 1
        }
        draw.isWhole = draw.count == all
        draw.repeats = draw.isWhole && repeated <= room
        return draw
    }

    /// - Parameter place: of the record in the message: to a target that is too far behind it no pointer leads.
    private func companionBytes(of entry: Entry, at place: Int) -> Int {
        guard entry.pointers > 0, place + 2 + Self.beforeTarget > Self.farthest else { return Int(entry.companionBytes) }
        return Int(entry.companionBytes) + Int(entry.pointers) * (Int(entry.recordBytes) - Self.beforeTarget - 2)
    }

    /// - Returns: how many records came with the entries.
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

    /// Some of the addresses, others each time; none of service records.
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
