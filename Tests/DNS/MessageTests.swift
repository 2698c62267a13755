import PatinaProtocol
import Testing

@testable import PatinaDNS

// Goal: a message holds what it should in the bytes that its client can take, and no packet does more than cost its own time.

@Suite struct MessageTests {
    static func query(_ name: String, _ type: DNSType = .a, size: UInt16? = nil) -> [UInt8] {
        var writer = DNSWriter()
        writer.header(id: 7, flags: 0x0100, questions: 1, answers: 0, authority: 0, additional: size == nil ? 0 : 1)
        writer.question(DNSName(name) ?? .root, type.rawValue, 1)
        if let size { writer.edns(.init(size: size, subnet: nil)) }
        return writer.bytes
    }

    static func parsed(_ packet: [UInt8]) throws -> DNSQuery {
        try packet.withUnsafeBytes { bytes throws(DNSQuery.Fault) in try DNSQuery(bytes) }
    }

    /// The types of all records of a message, which has to end behind the last.
    static func records(of packet: [UInt8]) throws -> [DNSType] {
        func number(_ place: Int) -> Int { Int(packet[place]) << 8 | Int(packet[place + 1]) }
        var place = 12
        func skipName() {
            while packet[place] != 0, packet[place] < 0xC0 { place += 1 + Int(packet[place]) }
            place += packet[place] == 0 ? 1 : 2
        }
        for _ in 0..<number(4) {
            skipName()
            place += 4
        }
        var types: [DNSType] = []
        for _ in 0..<(number(6) + number(8) + number(10)) {
            skipName()
            types.append(DNSType(rawValue: UInt16(number(place))))
            place += 10 + number(place + 8)
        }
        try #require(place == packet.count)
        return types
    }

    @Test("names: labels, their limits, and the root")
    func names() {
        #expect(DNSName("a.B.")?.labels == ["a", "b"])
        #expect(DNSName(".") == .root)
        #expect(DNSName("a..b") == nil)
        #expect(DNSName(String(repeating: "x", count: 64)) == nil)
        #expect(DNSName(Array(repeating: String(repeating: "x", count: 63), count: 4).joined(separator: ".")) == nil)
        #expect(DNSName("WeB.x")?.folded == DNSName("web.X")?.folded)
    }

    @Test("a query is read back as it was written")
    func roundTrip() throws {
        let query = try Self.parsed(Self.query("Web.service.consul", .srv, size: 1_232))
        #expect(query.name.labels == ["web", "service", "consul"])
        #expect(query.type == .srv)
        #expect(query.edns == .init(size: 1_232, subnet: nil))
    }

    @Test("what repeats is written once, and read as it was")
    func compression() throws {
        let target = try #require(DNSName("alpha.node.dc1.consul"))
        let query = try Self.parsed(Self.query("web.service.consul", .srv))
        let address = DNSRecord(owner: target, ttl: 0, content: .address(Address(ipv4: 0x0A00_0001, port: 0)))
        let answer = DNSAnswer(
            answers: [DNSRecord(ttl: 0, content: .service(priority: 1, weight: 1, port: 80, target: target))], additional: [[address]])
        let bytes = DNSReply(to: query, answer, .init()).bytes(over: .datagram)
        // Header, question, a record whose target is written out, and one that points to it.
        #expect(bytes.count == 12 + 24 + (2 + 10 + 6 + 23) + (2 + 10 + 4))
        let alias = DNSAnswer(answers: [DNSRecord(ttl: 0, content: .alias(target)), address])
        #expect(DNSAnswerReader(DNSReply(to: query, alias, .init()).bytes(over: .stream)).addresses().map(\.owner) == [query.name, target])
    }

    /// Addresses, or many instances of which every `sharing` have the same target.
    static func packed(_ count: Int, sharing: Int, _ type: DNSType = .srv) throws -> DNSAnswer {
        var answer = DNSAnswer(isShuffled: true)
        for number in 0..<count {
            let address = DNSRecord.Content.address(Address(ipv4: UInt32(number / sharing), port: 0))
            guard type == .srv else {
                answer.answers.append(DNSRecord(ttl: 0, content: address))
                continue
            }
            let target = try #require(DNSName("host-\(10_000 + number / sharing).node.dc1.consul"))
            answer.answers.append(
                DNSRecord(ttl: 0, content: .service(priority: 1, weight: 1, port: UInt16(number % 60_000), target: target)))
            answer.additional.append([DNSRecord(owner: target, ttl: 0, content: address)])
        }
        return answer
    }

    @Test("of many records those are put together that fit, and one more would not", arguments: [400, 1_232, 4_096] as [UInt16])
    func many(size: UInt16) throws {
        let query = try Self.parsed(Self.query("web.service.consul", .srv, size: size))
        let answer = try Self.packed(300, sharing: 1)
        let packed = try #require(PackedRecords(answer, to: query.name))
        var random = Random(seed: 1)
        let transport = DNSReply.Transport.datagram
        let isPlain = DNSReply.isPlain(query, over: transport)
        let bytes = packed.reply(to: query, .init(marksCut: true), over: transport, addressLimit: 0, &random)
        let limit = DNSReply.limit(of: query, over: transport)
        let record = 2 + 10 + 6 + 28 + 2 + 10 + 4
        #expect(bytes.count <= limit && (isPlain || bytes.count > limit - record))
        #expect(bytes[2] & 2 == 2)
        // Written one by one they are as many.
        let written = DNSReply(to: query, answer, .init()).bytes(over: transport)
        #expect(abs(Int(written[7]) - Int(bytes[7])) <= 1)
    }

    @Test("over TCP a whole message is put together, also where no pointer leads to a target")
    func large() throws {
        let query = try Self.parsed(Self.query("web.service.consul", .srv))
        let packed = try #require(PackedRecords(try Self.packed(2_000, sharing: 1), to: query.name))
        var random = Random(seed: 1)
        let bytes = packed.reply(to: query, .init(marksCut: true), over: .stream, addressLimit: 0, &random)
        #expect(bytes.count <= 65_535 && bytes.count > 65_400)
        #expect(try Self.records(of: bytes).count == 2 * (Int(bytes[6]) << 8 | Int(bytes[7])))
    }

    @Test("what comes with several records is there once when not all fit, and the message says how many there are", arguments: [3, 40])
    func companions(sharing: Int) throws {
        let query = try Self.parsed(Self.query("web.service.consul", .srv, size: 1_232))
        let packed = try #require(PackedRecords(try Self.packed(300, sharing: sharing), to: query.name))
        var random = Random(seed: 1)
        let bytes = packed.reply(to: query, .init(), over: .datagram, addressLimit: 0, &random)
        let records = try Self.records(of: bytes)
        let targets = records.count { $0 == .a }
        #expect(bytes.count <= 1_232 && records.last == .opt)
        #expect(targets < Int(bytes[7]) && targets <= 300 / sharing + 1)
    }

    @Test("a response that redirects to TCP repeats the question, and is no larger than the query", arguments: [nil, 1_232] as [UInt16?])
    func askingAgain(size: UInt16?) throws {
        let packet = Self.query("web.service.consul", .srv, size: size)
        let answer = DNSReply.askingAgain(try Self.parsed(packet))
        #expect(answer.count == packet.count)
        #expect(answer[2] & 0x82 == 0x82 && answer[3] & 15 == 0)
        #expect(answer[4..<6] == [0, 1] && answer[12..<36] == packet[12..<36])
        #expect(try Self.records(of: answer) == (size == nil ? [] : [.opt]))
    }

    @Test("the most answers are found that fit, also where they share their targets", arguments: [1, 3, 40])
    func fitting(sharing: Int) throws {
        let query = try Self.parsed(Self.query("web.service.consul", .srv, size: 1_232))
        let answer = try Self.packed(300, sharing: sharing)
        let limit = DNSReply.limit(of: query, over: .datagram)
        let bytes = DNSReply(to: query, answer, .init()).bytes(over: .datagram)
        let count = Int(bytes[6]) << 8 | Int(bytes[7])
        #expect(bytes.count <= limit)
        var more = answer
        more.answers.removeLast(300 - count - 1)
        more.additional.removeLast(300 - count - 1)
        let next = DNSReply(to: query, more, .init()).bytes(over: .datagram)
        #expect(Int(next[6]) << 8 | Int(next[7]) == count)
    }

    @Test("a name that repeats its labels", arguments: ["0.0.0.0.0.x", "a.a", "x.y.x.y.x"])
    func repeatedLabels(name: String) throws {
        let query = try Self.parsed(Self.query(name, .ptr))
        let target = try #require(DNSName("y.\(name)"))
        let answer = DNSAnswer(answers: [
            DNSRecord(ttl: 0, content: .alias(target)), DNSRecord(owner: target, ttl: 0, content: .alias(target)),
        ])
        let read = DNSAnswerReader(DNSReply(to: query, answer, .init()).bytes(over: .datagram)).addresses()
        #expect(read == answer.answers.map { DNSRecord(owner: $0.owner ?? query.name, ttl: 0, content: $0.content) })
    }

    @Test(
        "a response that is too long is truncated to fit, and flagged as such on request", arguments: [512, 513, 1_232, 4_096] as [UInt16])
    func sizes(size: UInt16) throws {
        let records = (0..<300).map { DNSRecord(ttl: 0, content: .address(Address(ipv4: UInt32($0), port: 0))) }
        let query = try Self.parsed(Self.query("farm.service.consul", size: size))
        let bytes = DNSReply(to: query, DNSAnswer(answers: records), .init(marksCut: true)).bytes(over: .datagram)
        #expect(bytes.count <= size)
        // One more would not have fitted; without a word about EDNS there are three.
        #expect(size == 512 ? bytes[7] == 3 : bytes.count + 16 > Int(size) - 7)
        #expect(bytes[2] & 0x02 != 0)
        #expect(DNSReply(to: query, DNSAnswer(answers: records), .init()).bytes(over: .stream).count > 4_800)
    }

    @Test("one record that does not fit is asked for again over TCP")
    func hugeRecord() throws {
        let text = DNSRecord(ttl: 0, content: .text([UInt8](repeating: 0x78, count: 255)))
        let query = try Self.parsed(Self.query("a.node.consul"))
        let answer = DNSAnswer(
            answers: [DNSRecord(ttl: 0, content: .address(Address(ipv4: 1, port: 0)))],
            additional: [[text, DNSRecord(ttl: 1, content: text.content)]])
        let bytes = DNSReply(to: query, answer, .init()).bytes(over: .datagram)
        #expect(bytes.count < 100)
        #expect(bytes[2] & 0x02 != 0)
    }

    @Test("mutated packets are refused or read, and never more")
    func fuzz() {
        var random = Random(seed: 11)
        let seeds = [Self.query("web.service.consul", .srv, size: 4_096), Self.query("1.0.0.10.in-addr.arpa", .ptr)]
        var read = 0
        for _ in 0..<DNSFuzz.packets {
            let packet = DNSFuzz.mutated(seeds[random.below(2)], &random)
            if let query = try? Self.parsed(packet) {
                read += 1
                #expect(query.name.bytes.count <= 255)
            }
            if packet.count >= 12 { #expect(DNSAnswerReader(packet).addresses().count <= 64) }
        }
        #expect(read > DNSFuzz.packets / 20)
    }
}
