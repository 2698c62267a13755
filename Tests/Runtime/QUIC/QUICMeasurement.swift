import Foundation
import PatinaIO
import PatinaProtocol
import Synchronization
import Testing

@testable import PatinaRuntime

/// Goal: measurements of the transport alone, on loopback, for `results/protocol.md`. The only assertion is that everything arrives.
/// Method: PATINA_MEASURE=1 swift test -c release -Xswiftc -enable-testing --filter QUICMeasurement
@Suite(.serialized, .enabled(if: ProcessInfo.processInfo.environment["PATINA_MEASURE"] == "1", "PATINA_MEASURE is not set"))
struct QUICMeasurement {
    /// Sends one datagram after the other, each when the last has come back.
    private final class Pinger: Sendable {
        struct State {
            var endpoint: QUICEndpoint?
            var target = TestPeer.loopback
            var sentAt = Instant.now
            var roundTrips: [Int64] = []
        }
        let state = Mutex(State())

        func ping() {
            let (endpoint, target) = state.withLock {
                $0.sentAt = .now
                return ($0.endpoint, $0.target)
            }
            endpoint?.sendDatagram(to: target, [UInt8](repeating: 7, count: 64))
        }

        func observe(_ event: Event) {
            if case .datagramReceived = event {
                state.withLock { $0.roundTrips.append((Instant.now - $0.sentAt).nanoseconds) }
                ping()
            }
        }
    }

    @Test("measurement: messages a second", arguments: [(50_000, 100), (20_000, 1_000), (2_000, 65_536), (50, 4_194_304)])
    func messages(count: Int, size: Int) async throws {
        let ca = try CertificateAuthority()
        let a = try await TestPeer.start(ca.mutualTLS()) { $0.queuedMessages = count }
        let b = try await TestPeer.start(ca.mutualTLS())
        try await withPeers([a, b]) {
            let target = b.address
            try await a.on { $0.sendMessage(to: target, [0]) }
            try await expectSoon("the connection stands") { b.recorder.state.messages.count == 1 }
            let body = pattern(size)
            let start = ContinuousClock.now
            var sent = 0
            while sent < count {
                // In rounds, as much as the queue takes.
                sent += try await a.on { [sent] endpoint in
                    var round = 0
                    while sent + round < count, endpoint.peers[target].map({ $0.bytes < 32 << 20 }) ?? true {
                        endpoint.sendMessage(to: target, body)
                        round += 1
                    }
                    return round
                }
                try await Task.sleep(for: .microseconds(200))
            }
            try await expectSoon("all arrive", within: .seconds(120)) { try await b.counters.messagesReceived == UInt64(count + 1) }
            let seconds = (ContinuousClock.now - start) / .seconds(1)
            print(
                "\(count) messages of \(size) bytes: \(Int(Double(count) / seconds))/s, \(Int(Double(count * size) / seconds / 1e6)) MB/s")
        }
    }

    @Test("measurement: what a handshake and an idle connection cost each end (1,024 connections)")
    func idleConnections() async throws {
        let (security, side) = (try CertificateAuthority(), 32)
        var peers: [TestPeer] = []
        for number in 0..<2 * side { peers.append(try await .start(security.mutualTLS(), reaction: number < side ? [] : [.echoDatagrams])) }
        /// For one end of one connection: bytes sent, microseconds of the processors, kilobytes of memory.
        func spent() async throws -> SIMD3<Double> {
            var bytes = 0.0
            for peer in peers { bytes += Double(try await peer.counters.bytesSent) }
            let pages = try #require(Double(String(contentsOfFile: "/proc/self/statm", encoding: .utf8).split(separator: " ")[1]))
            return SIMD3(bytes, Double(clock()), pages * Double(getpagesize()) / 1_000) / Double(2 * side * side)
        }
        try await withPeers(peers) {
            let (start, targets) = (try await spent(), peers[side...].map(\.address))
            for peer in peers[..<side] {
                try await peer.on { for target in targets { $0.sendDatagram(to: target, pattern(70)) } }
                try await expectSoon("all answer") { peer.recorder.state.datagrams.count == side }
            }
            try await Task.sleep(for: .seconds(1))
            let connected = try await spent()
            try await Task.sleep(for: .seconds(60))
            let (handshake, minute) = (connected - start, try await spent() - connected)
            print("a handshake and a probe: \(Int(handshake.x)) bytes, \(Int(handshake.y)) us; the connection: \(Int(handshake.z)) kB")
            print("an idle minute: \(Int(minute.x)) bytes, \(Int(minute.y)) us")
        }
    }

    @Test("measurement: datagram round trips, one after the other (64 bytes)")
    func roundTrips() async throws {
        let b = try await TestPeer.start(reaction: [.echoDatagrams])
        let pinger = Pinger()
        let endpoint = try await QUICEndpoint.bind(
            QUICConfiguration(bind: TestPeer.loopback, security: .plaintext), on: TestLoops.next(),
            listener: { [weak pinger] in pinger?.observe($0) }, logger: LogLines().logger)
        pinger.state.withLock {
            $0.endpoint = endpoint
            $0.target = b.address
        }
        try await endpoint.loop.submit { pinger.ping() }
        try await expectSoon("the pings return") { pinger.state.withLock { $0.roundTrips.count } >= 5_000 }
        let sorted = pinger.state.withLock {
            $0.endpoint = nil
            return $0.roundTrips.dropFirst(500).sorted()
        }
        let part = { (share: Double) in Double(sorted[Int(Double(sorted.count - 1) * share)]) / 1_000 }
        print("datagram round trip: median \(part(0.5)) us, 99 % \(part(0.99)) us, of \(sorted.count)")
        _ = try await endpoint.loop.submit { endpoint.shutdown() }.wait()
        try await b.stop()
    }
}
