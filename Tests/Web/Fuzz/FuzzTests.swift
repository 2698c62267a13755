// Goal: no bytes crash or hang a connection, and every request has exactly the body that it was sent with.
// Method: random and mutated requests, cut at random places. For HTTP/1.1 a plain parser says what is in them, mutated or not; for HTTP/2
// the generator knows it. `make fuzz-http` runs a million requests; WEB_FUZZ_CONNECTIONS sets the number of connections.

import Foundation
import PatinaProtocol
import Testing

@testable import PatinaWeb

@Suite("fuzz") struct FuzzTests {
    static let connections = ProcessInfo.processInfo.environment["WEB_FUZZ_CONNECTIONS"].flatMap { Int($0) } ?? 2_000
    private static let limits = WebLimits()

    /// Sends the pieces, and gives what the handler saw and whether the connection was refused.
    private static func run(_ pieces: [[UInt8]]) -> (requests: [SeenRequest], isRefused: Bool, output: [UInt8]) {
        let seen = Box<[SeenRequest]>([])
        let handler = ScriptedHandler(
            bodyLimit: 100_000,
            answer: { request, exchange in
                seen.change { $0.append(SeenRequest(method: request.head.methodName, path: request.head.path, body: request.body)) }
                exchange.respond(status: 200, body: request.body)
            })
        let client = MemoryClient(handler, limits: limits)
        for piece in pieces { client.send(piece) }
        let isRefused = client.demand.ending == .linger
        let output = client.takeBytes()
        client.leave()
        #expect(client.budget.bytes == 0)
        return (seen.value, isRefused, output)
    }

    @Test("fuzz: HTTP/1.1 requests, as they should be and mutated")
    func http1() {
        var count = 0
        for seed in 0..<UInt64(Self.connections) {
            var generator = RequestGenerator(random: Random(seed: seed).fork("http1"))
            var bytes = generator.connection()
            let isMutated = generator.one(in: 2)
            if isMutated { generator.mutate(&bytes) }
            let expected = ReferenceParser(bytes)
            let (requests, isLast, output) = Self.run(generator.pieces(bytes))
            // The connection also ends when its client wants that.
            let isRefused = isLast && Self.answers(output, requests, true) > requests.count
            count += max(1, requests.count)
            guard requests == expected.requests, isRefused == expected.isRefused, isMutated || !isRefused else {
                Issue.record("seed \(seed): \(String(decoding: bytes, as: UTF8.self).debugDescription)\n\(requests)\n\(expected)")
                return
            }
            // Slow, so not for all.
            guard seed % 16 == 0 else { continue }
            #expect(Self.answers(output, requests, isRefused) == requests.count + (isRefused ? 1 : 0), "seed \(seed)")
        }
        #expect(count > Self.connections)
        print("fuzz: \(count) requests over HTTP/1.1")
    }

    /// How many whole answers there are, read as a client does.
    private static func answers(_ output: [UInt8], _ requests: [SeenRequest], _ isRefused: Bool) -> Int {
        var rest = output[...]
        var count = 0
        while !rest.isEmpty {
            var parser = ResponseParser(method: count < requests.count ? requests[count].method : "GET")
            var body: [UInt8] = []
            // Byte by byte, so that the next answer is not taken for a part of this one.
            while !parser.isDone, let byte = rest.popFirst() {
                guard (try? [byte].withUnsafeBytes { try parser.receive($0, into: &body) }) != nil else { return -1 }
            }
            // Leave to send a body that never came whole.
            guard parser.head != nil else { return count }
            count += 1
            // A refused request may have been HEAD.
            guard parser.isDone || isRefused && count > requests.count && body.isEmpty else { return -1 }
        }
        return count
    }

    @Test("fuzz: HTTP/2 connections, as they should be and mutated")
    func http2() {
        var count = 0
        for seed in 0..<UInt64(Self.connections) {
            var generator = FrameGenerator(random: Random(seed: seed).fork("http2"))
            var mutator = RequestGenerator(random: Random(seed: seed).fork("mutations"))
            var (bytes, expected) = generator.connection()
            let isMutated = mutator.one(in: 2)
            if isMutated { mutator.mutate(&bytes) }
            // The library counts a CONTINUATION for each piece that its first nine bytes come in, and takes eight.
            let (requests, isRefused, output) = Self.run(mutator.pieces(bytes, shortest: 2))
            count += expected.count
            #expect(output.count < bytes.count * 2 + 10_000)
            guard !isMutated else { continue }
            guard !isRefused, Set(requests) == Set(expected), requests.count == expected.count else {
                Issue.record("seed \(seed): \(Frame.parse(Array(bytes.dropFirst(24))))\n\(requests)\n\(Frame.parse(output))")
                return
            }
        }
        print("fuzz: \(count) requests over HTTP/2")
    }
}
