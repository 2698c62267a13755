import PatinaHost
import PatinaProtocol
import Synchronization
import Testing

@testable import PatinaDNS
@testable import PatinaDiscovery
@testable import PatinaServices

// Goal: clients and resolvers get what they can use of a service, whatever its size, and each instance has its share of them.

@Suite struct ServiceAnswerTests {
    private let catalogue = ServiceCatalogue(now: 1)

    /// Instances of a service, each on the host of its number.
    private func add(_ addresses: [String], of service: String, ports: Int = 1) {
        catalogue.update { state in
            var records: [String: CatalogueState.NodeRecord] = [:]
            for number in addresses.indices { records["host-\(number)"] = .init(address: "10.0.\(number / 250).\(number % 250)", meta: []) }
            state.setRecords(records)
            for (number, address) in addresses.enumerated() {
                for port in 0..<ports {
                    state.setService(
                        .init(node: "host-\(number)", id: "\(service)-\(port)"),
                        CatalogueTable.cells([.text(service), .text("[]"), .text("{}"), .integer(Int64(port + 1)), .text(address)]))
                }
            }
        }
    }

    /// Draws the same in each run, so that counts can be demanded.
    private func responder(
        _ settings: DNSSettings = DNSSettings(), now: @escaping @Sendable () -> Instant = { .zero }
    ) throws -> DNSResponder {
        let zone = DNSZone(catalogue, host: "hub", settings: settings, now: now, clock: { 5 })
        return DNSResponder(try #require(zone), nil, seed: 11) { true }
    }

    private func ask(_ responder: DNSResponder, _ packet: [UInt8], over transport: DNSReply.Transport = .datagram) throws -> [UInt8] {
        var answer: [UInt8]?
        packet.withUnsafeBytes { responder.answer($0, over: transport) { bytes, _ in answer = bytes } }
        return try #require(answer)
    }

    @Test("who has an OPT record in the question has one in the answer, cut or not")
    func extensions() throws {
        add(Array(repeating: "", count: 400), of: "web", ports: 2)
        add(["a.example", "b.example"], of: "names")
        let responder = try responder()
        for name in ["web.service.consul", "names.service.consul", "nothing.service.consul", "host-1.node.consul", "consul", "x.example"] {
            for type in [DNSType.a, .srv, .aaaa, .soa, .axfr] {
                for size in [100, 512, 513, 1_232, 65_535] as [UInt16] {
                    for transport in [DNSReply.Transport.datagram, .stream] {
                        let answer = try ask(responder, MessageTests.query(name, type, size: size), over: transport)
                        let plain = try ask(responder, MessageTests.query(name, type), over: transport)
                        #expect(try MessageTests.records(of: answer).last == .opt, "\(name) \(type) \(size)")
                        #expect(try !MessageTests.records(of: plain).contains(.opt))
                        if transport == .datagram { #expect(answer.count <= max(512, Int(size)) && plain.count <= 512) }
                    }
                }
            }
        }
    }

    @Test("stale copy: a name is not denied while the copy is out of date, even from the cache")
    func staleCopy() throws {
        add([""], of: "web")
        let responder = try responder()
        for isCurrent in [true, false, true] {
            var availability = HostView()
            availability.phase = isCurrent ? .current : .outOfDate
            catalogue.availability.publish(availability)
            let names = ["web.service", "tag.web.service", "new.service", "new.node"]
            let codes = try names.map { try ask(responder, MessageTests.query("\($0).consul", .a))[3] & 0x0F }
            #expect(codes == (isCurrent ? [0, 3, 3, 3] : [0, 2, 2, 2]))
        }
    }

    @Test("regions: a region in place of the datacenter selects its hosts")
    func regions() throws {
        add(["", "", ""], of: "web")
        add([""], of: "db")
        func place(_ regions: String...) {
            let records = regions.enumerated().map { number, region in
                ("host-\(number)", CatalogueState.NodeRecord(address: "10.0.0.\(number)", meta: [MetaEntry("region", region)]))
            }
            catalogue.update { $0.setRecords(Dictionary(uniqueKeysWithValues: records)) }
        }
        let responder = try responder()
        /// The number of addresses, or nil for NXDOMAIN.
        func count(_ name: String) throws -> Int? {
            let answer = try ask(responder, MessageTests.query(name + ".consul"))
            return answer[3] & 15 == DNSCode.noSuchName.rawValue ? nil : DNSAnswerReader(answer).addresses().count
        }
        place("ams", "FRA", "fra")
        let cases: [(String, Int?)] = [
            ("web.service.dc1", 3), ("web.service.Fra", 2), ("web.service.ams", 1), ("web.service.iad", nil), ("db.service.fra", nil),
            ("blue.web.service.fra", nil), ("web.service.fra.dc1", nil), ("host-1.node.fra", 1), ("host-1.node.ams", nil), ("fra", 0),
            ("service.fra", 0), ("iad", nil), ("service.iad", nil),
        ]
        for (name, expected) in cases { #expect(try count(name) == expected, "\(name)") }
        place("fra", "fra", "fra")
        #expect(try count("web.service.fra") == 3)
        #expect(try count("web.service.ams") == nil)
    }

    @Test("a name has one alias, and another one each time")
    func aliases() throws {
        add(["a.example", "b.example", "c.example"], of: "web")
        let responder = try responder()
        var seen = Set<DNSName>()
        for _ in 0..<60 {
            let records = DNSAnswerReader(try ask(responder, MessageTests.query("web.service.consul", size: 4_096))).addresses()
            guard case .alias(let name)? = records.first?.content, records.count == 1 else {
                Issue.record("\(records)")
                return
            }
            seen.insert(name)
        }
        #expect(seen.count == 3)
    }

    @Test("the address of an instance is included, even if other instances have none")
    func mixed() throws {
        add(["a.example", "b.example", "c.example", "10.9.9.1", "d.example"], of: "web")
        let responder = try responder()
        var count = 0
        for _ in 0..<60 {
            let answer = try ask(responder, MessageTests.query("web.service.consul", .srv))
            let isThere = String(decoding: answer, as: UTF8.self).contains("0a090901")
            #expect(try MessageTests.records(of: answer).contains(.a) == isThere)
            count += isThere ? 1 : 0
        }
        #expect((10...59).contains(count))
    }

    @Test("one instance with a host's name leaves the others as cheap as they are, and is found with its address")
    func oneName() throws {
        add(["10.9.9.1"], of: "db")
        add(Array(repeating: "", count: 300) + ["db.service.consul"], of: "web")
        var zone = DNSZone(catalogue, host: "hub", settings: DNSSettings(), now: { .zero }, clock: { 5 })
        let name = try #require(DNSName("web.service.consul"))
        let answer = zone?.answer(name, .srv)
        #expect(answer.map { if case .packed = $0 { true } else { false } } == true)
        let responder = try responder()
        for (size, share) in [(nil, 3), (1_232, 20)] as [(UInt16?, Int)] {
            var count = 0
            for _ in 0..<3_000 {
                let query =
                    size.map { MessageTests.query("web.service.consul", .srv, size: $0) } ?? MessageTests.query("web.service.consul", .srv)
                let answer = try ask(responder, query)
                let isNamed = answer.firstRange(of: [2] + Array("db".utf8)) != nil
                #expect((answer.firstRange(of: [10, 9, 9, 1]) != nil) == isNamed)
                count += isNamed ? 1 : 0
            }
            // As often as any other.
            #expect((share * 5...share * 16).contains(count), "\(count) of 3,000 answers with about \(share) of 301 instances")
        }
    }

    @Test("an answer that was cut says so, whichever instances it has", arguments: [1, 3, 8], [nil, 600, 1_232] as [UInt16?])
    func marks(limit: Int, size: UInt16?) throws {
        add(["10.9.9.1"], of: "db")
        add(Array(repeating: "", count: 17) + Array(repeating: "db.service.consul", count: 3), of: "web")
        var settings = DNSSettings()
        (settings.answerLimit, settings.marksCut) = (limit, true)
        let responder = try responder(settings)
        let query =
            size.map { MessageTests.query("web.service.consul", .srv, size: $0) } ?? MessageTests.query("web.service.consul", .srv)
        for _ in 0..<200 {
            let answer = try ask(responder, query)
            #expect((answer[2] & 2 == 2) == (answer[7] < 20), "\(answer[7]) of 20")
        }
        let whole = try ask(responder, query, over: .stream)
        #expect(whole[7] == 20 && whole[2] & 2 == 0)
    }

    @Test("a name that others end with is there, and has no records")
    func namesBelow() throws {
        add(["10.9.9.1"], of: "web")
        catalogue.update { state in
            state.setRecords(
                Dictionary(uniqueKeysWithValues: ["host-0", "web-1.example.com"].map { ($0, .init(address: "10.0.0.1", meta: [])) }))
            state.setService(
                .init(node: "host-0", id: "web-0"),
                CatalogueTable.cells([.text("web"), .text("[\"v1.Blue\"]"), .text("{}"), .integer(1), .text("10.9.9.1")]))
        }
        let responder = try responder()
        func code(_ name: String) throws -> DNSCode? {
            let answer = try ask(responder, MessageTests.query(name, size: 1_232))
            if answer[3] & 15 == 0, answer[7] == 0 { #expect(try MessageTests.records(of: answer) == [.soa, .opt]) }
            return DNSCode(rawValue: answer[3] & 15)
        }
        for name in ["com.node.consul", "Example.com.node.dc1.consul", "web-1.example.com.node.consul", "blue.web.service.consul"] {
            #expect(try code(name) == .success, "\(name)")
        }
        for name in ["web-1.node.consul", "ample.com.node.consul", "lue.web.service.consul", "v1.web.service.consul"] {
            #expect(try code(name) == .noSuchName, "\(name)")
        }
        catalogue.update { $0.setRecords([:]) }
        #expect(try code("com.node.consul") == .noSuchName)
    }

    @Test("an alias in our zone resolves to the current records")
    func ownAlias() throws {
        add(["db.service.consul"], of: "web")
        add(["10.9.9.1"], of: "db")
        let responder = try responder()
        let query = MessageTests.query("web.service.consul", size: 4_096)
        func found() throws -> [DNSRecord.Content] { DNSAnswerReader(try ask(responder, query)).addresses().map(\.content) }
        let alias = DNSRecord.Content.alias(try #require(DNSName("db.service.consul")))
        #expect(try found() == [alias, .address(Address(ipv4: 0x0A09_0901, port: 0))])
        add(["10.9.9.2"], of: "db")
        #expect(try found() == [alias, .address(Address(ipv4: 0x0A09_0902, port: 0))])
        let service = try ask(responder, MessageTests.query("web.service.consul", .srv, size: 4_096))
        #expect(try MessageTests.records(of: service) == [.srv, .a, .opt])
    }

    @Test("an answer that takes long to make is given for a while, one that does not is always true", arguments: [1, 100])
    func keeping(milliseconds: Int64) throws {
        // Each look at the clock costs so much time.
        let time = Atomic<Int64>(0)
        let responder = try responder { Instant(nanoseconds: time.add(milliseconds * 1_000_000, ordering: .relaxed).newValue) }
        func addresses() throws -> [DNSRecord.Content] {
            DNSAnswerReader(try ask(responder, MessageTests.query("web.service.consul", size: 4_096))).addresses().map(\.content)
        }
        let (old, new) = (Address(ipv4: 0x0A09_0901, port: 0), Address(ipv4: 0x0A09_0902, port: 0))
        add(["10.9.9.1"], of: "web")
        #expect(try addresses() == [.address(old)])
        add(["10.9.9.2"], of: "web")
        #expect(try addresses() == [.address(milliseconds == 1 ? new : old)])
        time.add(2_000_000_000, ordering: .relaxed)
        #expect(try addresses() == [.address(new)])
    }

    @Test("of many instances each is in as many answers as the others", arguments: [DNSType.a, .srv])
    func fairness(type: DNSType) throws {
        let answer = try MessageTests.packed(100, sharing: 1, type)
        let query = try MessageTests.parsed(MessageTests.query("web.service.consul", type))
        let packed = try #require(PackedRecords(answer, to: query.name))
        var random = Random(seed: 3)
        var counts: [UInt8: Int] = [:]
        for _ in 0..<10_000 {
            let bytes = packed.reply(to: query, .init(), over: .datagram, addressLimit: 0, &random)
            // The number of each is the end of its data, or its port.
            for place in 0..<3 { counts[bytes[36 + place * (type == .a ? 16 : 46) + (type == .a ? 15 : 17)], default: 0] += 1 }
        }
        // 300 of each are expected, give or take 17.
        #expect(counts.count == 100)
        #expect(counts.values.allSatisfy { (220...380).contains($0) }, "\(counts.values.sorted())")
    }

    @Test("no more instances are looked at than an answer has, and one by which it shows that there are others", arguments: [1, 40])
    func cost(sharing: Int) throws {
        let query = try MessageTests.parsed(MessageTests.query("web.service.consul", .srv, size: 1_232))
        let packed = try #require(PackedRecords(try MessageTests.packed(20_000, sharing: sharing), to: query.name))
        var random = Random(seed: 9)
        var copy = random
        let bytes = packed.reply(to: query, .init(), over: .datagram, addressLimit: 0, &random)
        let count = Int(bytes[6]) << 8 | Int(bytes[7])
        #expect(count > 15)
        for _ in 0...count { _ = copy.next() }
        #expect(random.next() == copy.next())
    }

    @Test("notes of a host: long ones in several strings, and a name that has an equals sign in quotes")
    func notes() throws {
        let long = String(repeating: "x", count: 300)
        catalogue.update { $0.setRecords(["hub": .init(address: "10.0.0.1", meta: [MetaEntry("a=b", "c=`d"), MetaEntry("long", long)])]) }
        let answer = try ask(try responder(), MessageTests.query("hub.node.consul", .txt, size: 4_096))
        let text = String(decoding: answer, as: UTF8.self)
        #expect(text.contains("\u{9}a`=b=c=`d"))
        #expect(try MessageTests.records(of: answer) == [.txt, .txt, .opt])
        // 305 bytes: one string of 255, one of 50.
        let start = try #require(answer.firstIndex(of: 255))
        #expect(answer[start - 1] == UInt8(truncatingIfNeeded: 307) && answer[start + 256] == 50)
        #expect(DNSZone.quoted(" a `=b\t ") == "` a ```=b`\t` ")
    }
}

extension CatalogueState {
    /// Replaces all rows of `consul_nodes`.
    mutating func setRecords(_ records: [String: NodeRecord]) {
        for name in Set(hosts.keys).union(records.keys) { setRecord(name, records[name]) }
    }
}
