import Glibc
import PatinaCore
import PatinaIO
import PatinaLogging
import PatinaServices

/// A DNS server for UDP and TCP on one port, with its own event loop.
///
/// `Sendable` is unchecked because all mutable state is confined to that loop.
public final class DNSServer: @unchecked Sendable {
    /// The maximum number of datagrams to read before TCP connections get a turn.
    private static let readings = 64
    /// The maximum number of TCP connections. A new one evicts the one that has been idle longest.
    static let streamLimit = 512

    private let loop: EventLoop
    private let responder: DNSResponder
    private let socket: UDPSocket
    private var watch: Watch?
    private var acceptor: Acceptor?
    private var streams: [DNSStream] = []
    private var allowance: DNSRateLimiter
    /// The address on which the server listens, over UDP and TCP.
    public let address: Address

    /// Listens until `stop` is called.
    ///
    /// - Parameters:
    ///   - address: port 0 lets the system choose.
    ///   - host: the name of this host.
    /// - Throws: if the address cannot be bound for UDP or TCP.
    public static func start(
        on address: Address, _ catalogue: ServiceCatalogue, host: String, settings: DNSSettings, logger: Logger
    ) async throws(SystemError) -> DNSServer {
        // Binding comes first, so that waiting for an absent address starts no threads.
        let socket = try UDPSocket(bind: address, segmentation: false, fragments: true)
        let loop = try EventLoop.start(named: "patina-dns")
        do throws(SystemError) {
            let server = try DNSServer(socket, loop, catalogue, host, settings)
            let listener = try Sockets.listen(on: server.address)
            loop.execute { server.serve(listener, logger) }
            return server
        } catch {
            await loop.stop()
            throw error
        }
    }

    private init(
        _ socket: UDPSocket, _ loop: EventLoop, _ catalogue: ServiceCatalogue, _ host: String, _ settings: DNSSettings
    ) throws(SystemError) {
        self.loop = loop
        self.socket = socket
        address = socket.localAddress
        let zone = DNSZone(catalogue, host: host, settings: settings, now: { .now }, clock: { UInt32(truncatingIfNeeded: time(nil)) })
        guard let zone else { throw SystemError("use the domain \(settings.domain)", code: EINVAL) }
        let resolvers = settings.resolvers.isEmpty ? nil : ResolverPool(settings.resolvers, timeout: settings.resolverTimeout, on: loop)
        responder = DNSResponder(zone, resolvers) { catalogue.isServing }
        var system = SystemRandomNumberGenerator()
        allowance = DNSRateLimiter(salt: system.next())
    }

    /// Closes all sockets. Pending queries are dropped, and their clients retry.
    public func stop() async {
        loop.execute { [self] in
            watch?.cancel()
            watch = nil
            socket.close()
            acceptor?.stop()
            acceptor = nil
            for stream in streams { stream.close() }
            streams = []
        }
        await loop.stop()
    }

    // MARK: On the loop

    private func serve(_ listener: CInt, _ logger: Logger) {
        do throws(SystemError) {
            watch = try loop.watch(socket.descriptor, for: .readable) { [self] _ in readDatagrams() }
            acceptor = try Acceptor(listener, on: loop, connected: { [self] in connected($0) }, overloaded: { _ in })
        } catch {
            logger.error("failed to start the DNS server", metadata: ["address": "\(address)", "reason": error.reason])
        }
    }

    private func readDatagrams() {
        for _ in 0..<Self.readings {
            guard case .packets(let arrival) = socket.receive() else { return }
            var rest = arrival.bytes[...]
            while !rest.isEmpty {
                let packet = UnsafeRawBufferPointer(rebasing: rest.prefix(arrival.segment))
                rest = rest.dropFirst(arrival.segment)
                answer(packet, arrival.remote, arrival.local)
            }
        }
    }

    private func answer(_ packet: UnsafeRawBufferPointer, _ remote: Address, _ local: Address?) {
        // A response cannot be sent to port 0.
        guard remote.port != 0, let target = SocketAddress(remote, family: socket.family) else { return }
        responder.answer(packet, over: .datagram, from: remote) { [self] answer, query in
            let answer = allowance.bounded(answer, to: query, from: remote, now: .now)
            // A send error is treated like packet loss.
            _ = answer.withUnsafeBytes { socket.send($0, segment: max(1, $0.count), to: target, from: local) }
        }
    }

    private func connected(_ descriptor: CInt) {
        if streams.count >= Self.streamLimit, let oldest = streams.min(by: { $0.lastUse < $1.lastUse }) { oldest.close() }
        do throws(SystemError) {
            let stream = try DNSStream(descriptor, on: loop, responder) { [self] stream in streams.removeAll { $0 === stream } }
            streams.append(stream)
        } catch {
            Glibc.close(descriptor)
        }
    }
}
