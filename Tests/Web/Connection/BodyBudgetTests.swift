// Goal: the bodies of all connections together have a bound, and waiting for it ends.

import Testing

@testable import PatinaWeb

@Suite("request bodies") struct BodyBudgetTests {
    private static func post(_ length: Int) -> String { "POST / HTTP/1.1\r\nhost: x\r\ncontent-length: \(length)\r\n\r\n" }

    @Test("bodies: a request beyond the limit waits unread, and continues when there is capacity")
    func waiting() throws {
        let exchanges = Box<[Exchange]>([])
        var handler = HTTP1SessionTests.holding(exchanges)
        handler.bodyLimit = 1_000
        var limits = WebLimits()
        limits.bodiesBytes = 1_000
        let budget = BodyBudget(limit: limits.bodiesBytes)
        let clients = (0..<3).map { _ in MemoryClient(handler, limits: limits, budget: budget) }
        let part = String(repeating: "a", count: 600)
        for client in clients { client.send(Self.post(1_000) + part) }
        // The first is within the bound, the second over it and let through, the third has to wait.
        #expect(clients.map(\.demand.wantsRead) == [true, true, false])
        #expect(budget.bytes == 1_800)
        for client in clients.prefix(2) { client.send(String(repeating: "a", count: 400)) }
        #expect(exchanges.value.count == 2)
        #expect(!clients[2].demand.wantsRead)
        for exchange in exchanges.value { exchange.respond(status: 200) }
        clients[2].turn()
        #expect(clients[2].demand.wantsRead)
        clients[2].send(String(repeating: "a", count: 400))
        try #require(exchanges.value.count == 3)
        exchanges.value[2].respond(status: 200)
        #expect(clients[2].takeText().hasPrefix("HTTP/1.1 200 "))
        #expect(budget.bytes == 0)
    }

    @Test("bodies: waiting has an end, and so does the place of a client that leaves")
    func givingUp() {
        var limits = WebLimits()
        limits.bodiesBytes = 100
        let budget = BodyBudget(limit: limits.bodiesBytes)
        let clients = (0..<3).map { _ in MemoryClient(limits: limits, budget: budget) }
        for client in clients { client.send(Self.post(1_000) + String(repeating: "a", count: 200)) }
        #expect(clients.map(\.demand.wantsRead) == [true, false, false])
        clients[1].pass(.seconds(31))
        #expect(clients[1].takeText().hasPrefix("HTTP/1.1 503 Service Unavailable\r\n"))
        clients[0].leave()
        clients[2].turn()
        #expect(clients[2].demand.wantsRead)
        #expect(budget.bytes == 200)
    }
}
