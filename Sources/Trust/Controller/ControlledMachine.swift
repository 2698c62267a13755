import PatinaProtocol
import PatinaTasks

/// A `TrustEnvironment` whose tasks wait only for the timers and the network of a driver.
///
/// `Sendable` is unchecked because the tasks run on the driver's thread.
class ControlledMachine: TrustEnvironment, @unchecked Sendable {
    let crypto: any Cryptography
    let tasks = TaskScheduler()
    private weak var network: (any EnrollmentDriver)?
    private var random: Random

    init(network: any EnrollmentDriver, crypto: any Cryptography, random: Random) {
        (self.crypto, self.random) = (crypto, random)
        self.network = network
    }

    var now: Instant { tasks.now }
    var wall: Int64 { network?.wall ?? 0 }

    func randomBits() -> UInt64 { random.next() }
    func sleep(for duration: Duration) async -> Bool { await tasks.sleep(for: duration) }

    /// A driver has neither DNS nor a terminal.
    func addresses(of host: HostAndPort) -> [Address] { host.literal.map { [$0] } ?? [] }
    func printable(_ text: String) -> String { text }

    func send(
        _ request: [UInt8], to server: Address, as identity: EnrollmentIdentity, timeout: Duration
    ) async throws(EnrollmentError) -> PeerResponse {
        let result: Result<PeerResponse, EnrollmentError>? = await tasks.wait(atMost: timeout) { completion in
            network?.send(request, to: server, as: identity, then: completion)
        }
        guard let result else { throw .failed("no response from \(server)") }
        return try result.get()
    }
}
