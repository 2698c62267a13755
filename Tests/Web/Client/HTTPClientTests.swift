// Goal: both clients, on real sockets with our own server.

import Glibc
import PatinaIO
import PatinaProtocol
import Testing

@testable import PatinaWeb

@Suite("HTTP clients") struct HTTPClientTests {
    /// Answers `/lines` with three lines and then what the test lets through, anything else as `ScriptedHandler`.
    private static func handler(_ exchanges: Box<[Exchange]> = Box([])) -> ScriptedHandler {
        var handler = ScriptedHandler(refuse: { $0.hasPath("/no") ? Response(status: 401, body: Array("no".utf8)) : nil })
        let other = handler.answer
        handler.answer = { request, exchange in
            guard request.head.hasPath("/lines") else { return other(request, exchange) }
            exchanges.change { $0.append(exchange) }
            exchange.begin(status: 200, contentType: "application/x-ndjson")
            _ = exchange.write(Array("one\ntwo\n".utf8)) { _ in }
        }
        return handler
    }

    @Test("blocking client: whole answers, refusals, and lines as they come")
    func blocking() async throws {
        let exchanges = Box<[Exchange]>([])
        try await withServer(Self.handler(exchanges)) { address in
            try await onThread {
                let client = HTTPClient(address: address, timeout: .seconds(60))
                let whole = try client.send(ClientRequest("POST", "/a?b", fields: [HeaderField("x", "y")], body: Array("text".utf8)))
                #expect(whole.head.status == 200)
                #expect(try whole.collect() == Array("POST /a text".utf8))
                let refused = try client.send(ClientRequest("POST", "/no", body: [UInt8](repeating: 0, count: 10_000_000)))
                #expect(refused.head.status == 401)
                #expect(try refused.collect() == Array("no".utf8))
                let lines = try client.send(ClientRequest("GET", "/lines"))
                #expect(lines.head.value(of: "content-type") == "application/x-ndjson")
                #expect(try lines.nextLine() == Array("one".utf8))
                #expect(try lines.nextLine() == Array("two".utf8))
                _ = exchanges.value[0].write(Array("three".utf8)) { _ in }
                exchanges.value[0].finish()
                #expect(try lines.nextLine() == Array("three".utf8))
                #expect(try lines.nextLine() == nil)
                #expect(throws: HTTPClientError.tooLong(limit: 3)) {
                    try client.send(ClientRequest("GET", "/a")).collect(limit: 3)
                }
            }
        }
    }

    @Test("clients: a closed port is reported at once, silence after a while")
    func unreachable() async throws {
        let address = try await withSilentPort { address in
            try await onThread {
                #expect(throws: HTTPClientError.timedOut) {
                    try HTTPClient(address: address, timeout: .milliseconds(50)).send(ClientRequest("GET", "/"))
                }
            }
            await #expect(throws: HTTPClientError.timedOut) {
                try await AsyncHTTPClient().send(ClientRequest("GET", "/"), to: address, timeout: .milliseconds(50))
            }
            return address
        }
        // Closed by now.
        try await onThread {
            #expect(throws: HTTPClientError.unreachable(reason: "Connection refused")) {
                try HTTPClient(address: address).send(ClientRequest("GET", "/"))
            }
        }
        await #expect(throws: HTTPClientError.unreachable(reason: "Connection refused")) {
            try await AsyncHTTPClient().send(ClientRequest("GET", "/"), to: address)
        }
    }

    @Test("async client: many requests at once, on connections that are kept")
    func concurrent() async throws {
        try await withServer(Self.handler()) { address in
            let client = AsyncHTTPClient()
            for _ in 0..<3 {
                try await withThrowingTaskGroup(of: Void.self) { group in
                    for number in 0..<100 {
                        group.addTask {
                            let response = try await client.send(ClientRequest("PUT", "/\(number)", body: [0x61]), to: address)
                            #expect(response.head.status == 200)
                            #expect(try await response.collect() == Array("PUT /\(number) a".utf8))
                        }
                    }
                    try await group.waitForAll()
                }
            }
        }
    }

    @Test("async client: lines arrive as they are sent, and the request ends when the caller stops reading")
    func streaming() async throws {
        let exchanges = Box<[Exchange]>([])
        try await withServer(Self.handler(exchanges)) { address in
            let client = AsyncHTTPClient()
            let lines = try await client.send(ClientRequest("GET", "/lines"), to: address)
            #expect(try await lines.nextLine() == Array("one".utf8))
            #expect(try await lines.nextLine() == Array("two".utf8))
            exchanges.value[0].finish()
            #expect(try await lines.nextLine() == nil)
            #expect(try await lines.nextLine() == nil)

            let gone = OneShot<Void>()
            let waitingBegins = OneShot<Void>()
            let waiting = Task {
                let lines = try await client.send(ClientRequest("GET", "/lines"), to: address)
                exchanges.value[1].onGone { gone.complete(()) }
                _ = try await lines.nextLine()
                _ = try await lines.nextLine()
                waitingBegins.complete(())
                _ = try await lines.nextLine()
            }
            _ = await waitingBegins.wait()
            waiting.cancel()
            await #expect(throws: HTTPClientError.cancelled) { try await waiting.value }
            _ = await gone.wait()

            let dropped = OneShot<Void>()
            do {
                _ = try await client.send(ClientRequest("GET", "/lines"), to: address)
                exchanges.value[2].onGone { dropped.complete(()) }
            }
            _ = await dropped.wait()
        }
    }

    @Test("async client: a stream that breaks off is an error")
    func brokenStream() async throws {
        let exchanges = Box<[Exchange]>([])
        try await withServer(Self.handler(exchanges)) { address in
            let lines = try await AsyncHTTPClient().send(ClientRequest("GET", "/lines"), to: address)
            #expect(try await lines.nextLine() == Array("one".utf8))
            exchanges.value[0].abort()
            #expect(try await lines.nextLine() == Array("two".utf8))
            await #expect(throws: HTTPClientError.cutOff(reason: "the connection was closed")) { try await lines.nextLine() }
        }
    }
}

/// Runs `body` with the address of a socket that accepts connections and says nothing; it is closed afterwards.
private func withSilentPort<Result>(_ body: (Address) async throws -> Result) async throws -> Result {
    let descriptor = try Sockets.listen(on: Address(ipv4: 0x7F00_0001, port: 0))
    defer { close(descriptor) }
    return try await body(try Sockets.localAddress(of: descriptor))
}

/// Runs what blocks on a thread of its own.
func onThread(_ body: @escaping @Sendable () throws -> Void) async throws {
    try await withCheckedThrowingContinuation { continuation in
        startThread(named: "web-test") { continuation.resume(with: Result { try body() }) }
    }
}
