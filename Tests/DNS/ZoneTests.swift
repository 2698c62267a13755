import PatinaProtocol
import PatinaServices
import Testing

@testable import PatinaDNS

// Goal: names of a zone without services, and rubbish in queries, have the answers that resolvers rely on.

@Suite struct ZoneTests {
    private func responder(_ settings: DNSSettings = DNSSettings()) throws -> DNSResponder {
        let zone = DNSZone(ServiceCatalogue(now: 1), host: "hub", settings: settings, now: { .zero }, clock: { 5 })
        return DNSResponder(try #require(zone), nil) { true }
    }

    private func ask(_ responder: DNSResponder, _ packet: [UInt8], over transport: DNSReply.Transport = .datagram) -> [UInt8]? {
        var answer: [UInt8]?
        packet.withUnsafeBytes { responder.answer($0, over: transport) { bytes, _ in answer = bytes } }
        return answer
    }

    @Test(
        "codes of names that are not there",
        arguments: [
            ("web.service.consul", DNSType.a, DNSCode.noSuchName), ("example.com", .any, .refused), ("consul", .axfr, .notImplemented),
            ("9.9.9.9.in-addr.arpa", .ptr, .failure), ("consul", .soa, .success), ("0a000001.addr.consul", .a, .success),
            // There are names below these (RFC 8020).
            ("consul", .a, .success), ("dc1.consul", .a, .success), ("service.consul", .a, .success), ("node.dc1.consul", .txt, .success),
            ("addr.consul", .aaaa, .success), ("_tcp.consul", .a, .success), ("_tcp.consul", .srv, .success),
            ("_tcp.service.consul", .a, .success), ("_web._tcp.service.consul", .a, .noSuchName), ("dc2.consul", .a, .noSuchName),
            ("query.consul", .a, .noSuchName), ("zz000001.addr.consul", .a, .noSuchName), ("web.service.dc2.consul", .a, .noSuchName),
            (".", .ns, .refused),
        ])
    func codes(name: String, type: DNSType, code: DNSCode) throws {
        let answer = try #require(ask(try responder(), MessageTests.query(name, type)))
        #expect(answer[3] & 15 == code.rawValue)
        #expect(answer[0...1] == [0, 7])
    }

    @Test("answers are not answered, and what is too short is not either")
    func silence() throws {
        let responder = try responder()
        var answer = MessageTests.query("a.consul")
        answer[2] |= 0x80
        #expect(ask(responder, answer) == nil)
        #expect(ask(responder, [1, 2, 3]) == nil)
        #expect(ask(responder, Array(MessageTests.query("a.consul").dropLast()))?[3] == DNSCode.malformed.rawValue)
    }

    @Test("operations and versions that are not known are said to be so", arguments: [1, 2, 4, 5, 6] as [UInt8])
    func unknownOperations(operation: UInt8) throws {
        let responder = try responder()
        for size in [nil, 1_232] as [UInt16?] {
            var packet = MessageTests.query("consul", .soa, size: size)
            packet[2] |= operation << 3
            let answer = try #require(ask(responder, packet))
            #expect(answer[3] & 15 == DNSCode.notImplemented.rawValue && answer[2] >> 3 & 15 == operation)
            #expect(answer[6..<10] == [0, 0, 0, 0])
        }
        // Without a question, as some operations have it.
        let bare = try #require(ask(responder, [0, 7, operation << 3, 0] + [UInt8](repeating: 0, count: 8)))
        #expect(bare.count == 12 && bare[3] == DNSCode.notImplemented.rawValue)
        var packet = MessageTests.query("consul", .soa, size: 1_232)
        packet[packet.count - 5] = operation
        let answer = try #require(ask(responder, packet))
        // 16 in two parts, and the version that is spoken.
        #expect(answer[3] & 15 == 0 && answer[6..<10] == [0, 0, 0, 0] && answer.suffix(6) == [1, 0, 0, 0, 0, 0])
    }

    @Test("whatever comes, an answer is at most as long as its client can take")
    func fuzz() throws {
        let responder = try responder()
        var random = Random(seed: 5)
        let names = ["web.service.consul", "_web._tcp.service.consul", "a.b.node.dc1.consul", "0a000001.addr.consul", "consul", "x.y"]
        var answers = 0
        for _ in 0..<DNSFuzz.packets {
            let seed = MessageTests.query(names[random.below(names.count)], DNSType(rawValue: UInt16(random.below(260))), size: 1_232)
            let packet = DNSFuzz.mutated(seed, &random)
            guard let answer = ask(responder, packet) else { continue }
            answers += 1
            #expect(answer.count <= 4_096)
            #expect(answer[0...1] == packet[0...1])
        }
        #expect(answers > DNSFuzz.packets / 4)
    }

    @Test("a network gets so many bytes a second, this host as many as it asks for")
    func allowance() throws {
        var allowance = DNSRateLimiter(salt: 3)
        let (stranger, own) = (try #require(Address("198.51.100.7:53")), try #require(Address("127.0.0.1:5353")))
        let now = Instant(nanoseconds: 1_000_000_000_000)
        let answered = (0..<10_000).count { _ in allowance.take(1_000, to: stranger, now: now) }
        #expect(answered == 262)
        let ownAnswers = (0..<10_000).count { _ in allowance.take(1_000, to: own, now: now) }
        #expect(ownAnswers == 10_000)
        let isAnsweredLater = allowance.take(1_000, to: stranger, now: now + .seconds(1))
        #expect(isAnsweredLater)
    }

    @Test("beyond that a client is redirected to TCP")
    func bounded() throws {
        var allowance = DNSRateLimiter(salt: 3)
        let packet = MessageTests.query("web.service.consul")
        let (query, client) = (try MessageTests.parsed(packet), try #require(Address("198.51.100.7:999")))
        let answer = [UInt8](repeating: 0, count: 1_000)
        let now = Instant(nanoseconds: 1_000_000_000_000)
        var answers: [[UInt8]] = []
        for _ in 0..<263 { answers.append(allowance.bounded(answer, to: query, from: client, now: now)) }
        #expect(answers.dropLast().allSatisfy { $0 == answer })
        #expect(answers.last == DNSReply.askingAgain(query))
        let refusal = allowance.bounded([1], to: nil, from: client, now: now)
        #expect(refusal == [1])
    }

    @Test("the time for which a service may be remembered is that of the longest pattern")
    func times() {
        var settings = DNSSettings()
        settings.serviceTTL = ["*": 30, "web": 5, "d*": 7, "db*": 9]
        #expect(["web", "webs", "dx", "db1"].map(settings.ttl) == [5, 30, 7, 9])
    }
}
