// Goal: a stream on which nothing happens is heard of all the same, and only then.

import Testing

@testable import PatinaWeb

@Suite("silent streams") struct SilentStreamsTests {
    private static let sign = KeepAlive([0x20], limit: 3)

    @Test("silence: over HTTP/1.1 a stream gives its sign every 15 seconds, so often as it may, and again after a piece")
    func version1() throws {
        let exchanges = Box<[Exchange]>([])
        let client = MemoryClient(HTTP1SessionTests.holding(exchanges))
        client.send(HTTP1SessionTests.get)
        let exchange = try #require(exchanges.value.first)
        client.pass(.seconds(20))
        #expect(client.takeText() == "", "there is no stream yet")
        exchange.begin(status: 200, keepAlive: Self.sign)
        _ = exchange.write([0x61]) { _ in }
        _ = client.takeText()
        client.pass(.seconds(14))
        _ = exchange.write([0x62]) { _ in }
        #expect(client.takeText() == "1\r\nb\r\n")
        client.pass(.seconds(14))
        #expect(client.takeText() == "")
        for _ in 0..<5 { client.pass(.seconds(15)) }
        #expect(client.takeText() == String(repeating: "1\r\n \r\n", count: 3))
        _ = exchange.write([0x63]) { _ in }
        client.pass(.seconds(15))
        #expect(client.takeText() == "1\r\nc\r\n1\r\n \r\n")
        // Who takes nothing needs no sign.
        client.setRoom(0)
        _ = exchange.write([0x64]) { _ in }
        for _ in 0..<3 { client.pass(.seconds(15)) }
        client.setRoom(.max)
        #expect(client.takeText() == "1\r\nd\r\n")
        exchange.finish()
        client.pass(.seconds(15))
        #expect(client.takeText() == "0\r\n\r\n")
    }

    @Test("silence: over HTTP/2 each stream has its own, and one without a sign stays silent")
    func version2() throws {
        let exchanges = Box<[Exchange]>([])
        let client = HTTP2Client(MemoryClient(HTTP1SessionTests.holding(exchanges)))
        let ids = (0..<3).map { _ in client.request("GET", "/") }
        client.talk()
        try #require(exchanges.value.count == 3)
        for (number, exchange) in exchanges.value.enumerated() {
            exchange.begin(status: 200, keepAlive: number == 2 ? nil : Self.sign)
            _ = exchange.write([0x61]) { _ in }
        }
        client.memory.pass(.seconds(10))
        _ = exchanges.value[1].write([0x62]) { _ in }
        client.memory.pass(.seconds(10))
        client.talk()
        #expect(ids.map { client.answers[$0]?.text } == ["a ", "ab", "a"])
        for _ in 0..<5 { client.memory.pass(.seconds(15)) }
        exchanges.value[0].finish()
        client.memory.pass(.seconds(15))
        client.talk()
        #expect(ids.map { client.answers[$0]?.text } == ["a   ", "ab   ", "a"])
        #expect(client.answers[ids[0]]?.code == 0)
    }
}
