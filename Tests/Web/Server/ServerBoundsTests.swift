// Goal: clients that send too much, stay too long or do not read cost the server little, and it stops on request.

import Foundation
import Glibc
import PatinaIO
import PatinaLogging
import PatinaProtocol
import Testing

@testable import PatinaWeb

/// A plain connection to a server, used from a thread that may block.
private final class RawClient {
    private let descriptor: CInt

    init(_ address: Address) throws { descriptor = try Sockets.connect(to: address, timeout: .seconds(60)) }

    deinit { close(descriptor) }

    func send(_ bytes: [UInt8]) { #expect(Glibc.send(descriptor, bytes, bytes.count, CInt(MSG_NOSIGNAL)) == bytes.count) }
    func send(_ text: String) { send(Array(text.utf8)) }

    /// What comes next; empty at the end of the connection.
    func receive() -> [UInt8] {
        [UInt8](unsafeUninitializedCapacity: 65_536) { buffer, count in
            count = max(0, recv(descriptor, buffer.baseAddress, buffer.count, 0))
        }
    }

    func receiveToEnd() -> [UInt8] {
        var all: [UInt8] = []
        while case let part = receive(), !part.isEmpty { all += part }
        return all
    }
}

@Suite("web server bounds") struct ServerBoundsTests {
    private static let get = "GET /a HTTP/1.1\r\nhost: x\r\n\r\n"

    @Test("server: a port that is taken is named")
    func busyPort() async throws {
        try await withServer { address in
            let loop = try EventLoop.start(named: "web-test")
            let second = WebServer(handler: ScriptedHandler(), loop: loop, logger: .silent)
            let error = #expect(throws: SystemError.self) { try second.start(on: address) }
            #expect(error?.reason == "Address already in use")
            await loop.stop()
        }
    }

    @Test("server: 300 MB are refused without being kept, and the client sees why", arguments: WebServerTests.protocols)
    func hugeBody(version: (option: String, name: String)) async throws {
        try await withServer { address in
            // A hole: it costs no disk.
            let file = FileManager.default.temporaryDirectory.appendingPathComponent("web-\(UUID().uuidString)")
            defer { try? FileManager.default.removeItem(at: file) }
            try #require(FileManager.default.createFile(atPath: file.path, contents: nil))
            let handle = try FileHandle(forWritingTo: file)
            try handle.truncate(atOffset: 300 * 1_024 * 1_024)
            try handle.close()
            let before = residentBytes()
            for header in ["transfer-encoding: chunked", "x: y", "expect: 100-continue"] {
                let answer = try await curl([
                    version.option, "-X", "POST", "-H", "expect:", "-H", header, "--write-out", " %{http_code}", "-T", file.path,
                    "http://\(address)/",
                ])
                #expect(answer.hasPrefix("more than 1000"), "\(header): \(answer)")
                #expect(answer.contains(" 413"), "\(header): \(answer)")
            }
            // Less than one of the bodies; other tests run beside this one.
            #expect(residentBytes() - before < 200 * 1_024 * 1_024)
        }
    }

    @Test("server: a connection of which nothing is read does not keep the loop busy")
    func noSpinning() async throws {
        let exchanges = Box<[Exchange]>([])
        let loop = try EventLoop.start(named: "web-test")
        var limits = WebLimits()
        limits.pipelinedBytes = 1_000
        let server = WebServer(
            limits: limits, handler: HTTP1SessionTests.holding(exchanges), loop: loop,
            logger: .silent)
        let address = try server.start(on: Address(ipv4: 0x7F00_0001, port: 0))
        let client = try RawClient(address)
        client.send(String(repeating: Self.get, count: 10_000))
        let gone = OneShot<Void>()
        while exchanges.value.isEmpty { await Task.yield() }
        exchanges.value[0].onGone { gone.complete(()) }
        let before = try await loop.submit { threadSeconds() }
        _ = await gone.wait(atMost: .milliseconds(300))
        #expect(try await loop.submit { threadSeconds() } - before < 0.1)
        #expect(gone.current == nil)
        await server.shutdown(grace: .zero)
        _ = await gone.wait()
        await loop.stop()
    }

    @Test("server: a shutdown closes idle clients, and requests under way get their answer")
    func shutdown() async throws {
        let exchanges = Box<[Exchange]>([])
        let loop = try EventLoop.start(named: "web-test")
        let server = WebServer(
            handler: HTTP1SessionTests.holding(exchanges), loop: loop, logger: .silent)
        let address = try server.start(on: Address(ipv4: 0x7F00_0001, port: 0))
        let (idle, busy, framed) = (try RawClient(address), try RawClient(address), try RawClient(address))
        busy.send(Self.get)
        framed.send(Frame.preface + Frame.settings)
        while exchanges.value.isEmpty { await Task.yield() }
        let begun = framed.receive()
        async let ended: Void = server.shutdown(grace: .seconds(60))
        #expect(idle.receive() == [])
        let goodbyes = Frame.parse(begun + framed.receiveToEnd()).filter { $0.type == 7 }
        #expect(goodbyes.map { $0.payload.prefix(4) } == [[0x7F, 0xFF, 0xFF, 0xFF], [0, 0, 0, 0]])
        exchanges.value[0].respond(status: 200)
        let answer = String(decoding: busy.receiveToEnd(), as: UTF8.self)
        #expect(answer.hasPrefix("HTTP/1.1 200 OK\r\ndate: ") && answer.hasSuffix("\r\ncontent-length: 0\r\nconnection: close\r\n\r\n"))
        await ended
        #expect(throws: SystemError.self) { try RawClient(address) }
        await loop.stop()
    }

    @Test("server: a shutdown gives up what takes too long")
    func grace() async throws {
        let exchanges = Box<[Exchange]>([])
        let loop = try EventLoop.start(named: "web-test")
        let server = WebServer(
            handler: HTTP1SessionTests.holding(exchanges), loop: loop, logger: .silent)
        let client = try RawClient(try server.start(on: Address(ipv4: 0x7F00_0001, port: 0)))
        client.send(Self.get)
        while exchanges.value.isEmpty { await Task.yield() }
        await server.shutdown(grace: .milliseconds(10))
        #expect(exchanges.value[0].isGone)
        #expect(client.receiveToEnd() == [])
        await loop.stop()
    }

    @Test("server: silent clients are sent away")
    func timeouts() async throws {
        var limits = WebLimits()
        limits.headTimeout = .milliseconds(40)
        limits.idleTimeout = .milliseconds(40)
        try await withServer(limits: limits) { address in
            let (silent, idle, slow) = (try RawClient(address), try RawClient(address), try RawClient(address))
            idle.send(Self.get)
            slow.send("GET /a")
            #expect(silent.receiveToEnd() == [])
            #expect(String(decoding: idle.receiveToEnd(), as: UTF8.self).hasSuffix("\r\ncontent-length: 7\r\n\r\nGET /a "))
            #expect(slow.receiveToEnd().starts(with: "HTTP/1.1 408 ".utf8))
        }
    }
}

/// Processor time of the calling thread.
private func threadSeconds() -> Double {
    var time = timespec()
    clock_gettime(CLOCK_THREAD_CPUTIME_ID, &time)
    return Double(time.tv_sec) + Double(time.tv_nsec) / 1e9
}
