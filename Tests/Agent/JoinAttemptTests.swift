// Goal: a joining host's waits depend only on its driver's time and on its seed.

import PatinaProtocol
import Testing

@testable import PatinaAgent
@testable import PatinaTrust

@Suite struct JoinAttemptTests {
    /// A network on which no member answers.
    private final class Network: EnrollmentDriver {
        var now = Instant.zero
        let wall: Int64 = 0
        var alarms: [Instant] = []
        var requests: [Instant] = []
        var failure: ErrorCode?
        /// Requests fail at once, instead of being lost.
        var isBusy = false

        func send(
            _ request: [UInt8], to server: Address, as identity: EnrollmentIdentity,
            then completion: @escaping (Result<PeerResponse, EnrollmentError>) -> Void
        ) {
            requests.append(now)
            if isBusy { completion(.failure(.busy)) }
        }
    }

    private func run(seed: UInt64, isBusy: Bool = false, endsAfter requests: Int = .max) -> Network {
        let (network, address) = (Network(), Address(ipv4: 0x0A00_0001, port: 4_001))
        network.isBusy = isBusy
        let token = JoinToken(options: [], expires: 1_000, pins: [], secret: Array(1...32), servers: [HostAndPort(address)])
        let attempt = JoinAttempt(
            network, token: token, key: [], address: address, timeout: .seconds(30), crypto: .gnuTLS, random: Random(seed: seed),
            wake: { network.alarms.append($0) }, then: { if case .failure(let error) = $0 { network.failure = error.code } })
        while let next = network.alarms.min() {
            network.alarms.removeAll { $0 == next }
            network.now = next
            attempt.wake()
            if network.requests.count >= requests { attempt.end() }
        }
        return network
    }

    @Test("joining: retries and timeouts follow the driver's clock and the seed", arguments: [false, true])
    func retries(isBusy: Bool) {
        let network = run(seed: 1, isBusy: isBusy)
        #expect(network.failure == (isBusy ? .overloaded : .unavailable))
        #expect((isBusy ? 25...100 : 4...5).contains(network.requests.count))
        #expect(network.requests == run(seed: 1, isBusy: isBusy).requests)
        #expect(network.requests != run(seed: 2, isBusy: isBusy).requests)
    }

    @Test("joining: an attempt that has ended sends and reports nothing more")
    func ending() {
        let network = run(seed: 1, endsAfter: 2)
        #expect(network.requests.count == 2 && network.failure == nil)
    }
}
