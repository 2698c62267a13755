import PatinaProtocol
import Synchronization
import Testing

@testable import PatinaRuntime

/// Goal: a name is asked of the server that its entry names, and no answer does harm. Method: a server on loopback with scripted responses.
/// Answers that need a stream are in `scripts/e2e/effects.py`.
@Suite struct NameServerTests {
    private struct Record {
        /// Nil: the name of the question, by a pointer.
        var owner: String?
        var type: UInt8
        var content: [UInt8]

        static func ipv4(_ last: UInt8, of owner: String? = nil) -> Record { Record(owner: owner, type: 1, content: [10, 0, 0, last]) }
        static func alias(_ name: String, of owner: String? = nil) -> Record { Record(owner: owner, type: 5, content: labels(name)) }
    }

    private static func labels(_ name: String) -> [UInt8] { name.split(separator: ".").flatMap { [UInt8($0.count)] + $0.utf8 } + [0] }

    private static func answer(_ question: [UInt8], code: UInt8 = 0, _ records: [Record] = []) -> [UInt8] {
        var bytes = question
        (bytes[2], bytes[3], bytes[7]) = (0x81, 0x80 | code, UInt8(records.count))
        for record in records {
            bytes += record.owner.map(labels) ?? [0xC0, 12]
            bytes += [0, record.type, 0, 1, 0, 0, 1, 0, 0, UInt8(record.content.count)] + record.content
        }
        return bytes
    }

    private static func asks(_ question: [UInt8], _ name: String, type: UInt8 = 1) -> Bool {
        Array(question[12...]) == labels(name) + [0, type, 0, 1]
    }

    private func withServer(_ answers: @escaping @Sendable ([UInt8]) -> [[UInt8]], _ body: (Address) throws -> Void) async throws {
        let server = try await LoopbackSocket.open { socket, question, client in
            for answer in answers(question) { socket.send(answer, to: client) }
        }
        #expect(throws: Never.self) { try body(server.address) }
        try await server.close()
    }

    @Test("name server: both families are asked for, and again each time")
    func families() async throws {
        let turn = Mutex<UInt8>(0)
        try await withServer { question in
            guard Self.asks(question, "seed.test") else {
                return [Self.answer(question, [Record(type: 28, content: [0xFD] + [UInt8](repeating: 0, count: 14) + [7])])]
            }
            let last = turn.withLock {
                $0 += 1
                return $0
            }
            return [Self.answer(question, [.ipv4(9), .ipv4(last)])]
        } _: { server in
            var resolver = BootstrapResolver(entries: [try BootstrapEntry("Seed.Test.@\(server)")], own: server, isIPv4Only: false)
            #expect(resolver.hasNames && resolver.literal.isEmpty)
            #expect(resolver.resolve().addresses.map(\.description) == ["10.0.0.1:4001", "10.0.0.9:4001", "[fd00::7]:4001"])
            resolver.isIPv4Only = true
            #expect(resolver.resolve().addresses.map(\.description) == ["10.0.0.2:4001", "10.0.0.9:4001"])
        }
    }

    @Test("name server: aliases are followed in an answer and beyond it; forged answers and addresses of other names do not count")
    func aliases() async throws {
        try await withServer { question in
            var forged = Self.answer(question, [.ipv4(66)])
            forged[1] ^= 1
            if Self.asks(question, "a.test") {
                return [
                    forged, [1, 2], Self.answer(question, [.alias("c.test", of: "B.test"), .alias("b.test"), .ipv4(66, of: "x.test")]),
                ]
            }
            guard Self.asks(question, "c.test") else { return [Self.answer(question, code: 2)] }
            return [Self.answer(question, [.alias("d.test"), .ipv4(4, of: "d.test")])]
        } _: { server in
            let found = try NameServer(address: server, timeout: .seconds(30)).addresses(of: "a.test", port: 7, withIPv6: true)
            #expect(found.map(\.description) == ["10.0.0.4:7"])
        }
    }

    @Test(
        "name server: what gives no address ends with a reason (name)",
        arguments: [
            ("unknown", "does not exist"), ("empty", "no IPv4 address"), ("refused", "refused"), ("circle", "CNAME chain"),
            ("silent", "did not respond"),
        ])
    func failures(name: String, words: String) async throws {
        try await withServer { question in
            switch name {
            case "unknown": [Self.answer(question, code: 3)]
            case "empty": [Self.answer(question)]
            case "refused": [Self.answer(question, code: 5)]
            case "circle": [Self.answer(question, [.alias("circle")])]
            default: []
            }
        } _: { address in
            let server = NameServer(address: address, timeout: name == "silent" ? .milliseconds(20) : .seconds(30))
            let failure = #expect(throws: NameServer.Failure.self) { try server.addresses(of: name, port: 1, withIPv6: false) }
            #expect(failure?.reason.contains(words) == true, "\(failure as Any)")
        }
    }

    @Test("name server: damaged answers are read or passed over, never worse (seed)", arguments: 0..<4 as Range<UInt64>)
    func fuzz(seed: UInt64) {
        let question = AddressQuery(name: Self.labels("a.test"), kind: .ipv4, id: 7)
        let whole = Self.answer(question.bytes, [.alias("b.test"), .ipv4(1, of: "b.test"), .ipv4(2)])
        #expect(question.answer(in: whole)?.addresses.map(\.host) == ["10.0.0.1"])
        var random = Random(seed: seed)
        var read = 0
        for _ in 0..<2_000 {
            var bytes = Array(whole.prefix(random.below(4) == 0 ? 1 + random.below(whole.count) : whole.count))
            for _ in 0...random.below(3) { bytes[random.below(bytes.count)] = [0xC0, 12, UInt8(random.below(256))][random.below(3)] }
            if question.answer(in: bytes) != nil { read += 1 }
        }
        #expect(read > 0 && read < 2_000)
    }
}
