import PatinaProtocol

/// What commands and services need of their machine, whether or not a node runs there.
package protocol TrustEnvironment: Sendable {
    var crypto: any Cryptography { get }
    var now: Instant { get }
    /// Milliseconds since 1970.
    var wall: Int64 { get }

    /// Join tokens are made of these, so on a real machine they must be unpredictable.
    func randomBits() -> UInt64
    /// Returns false if the task was cancelled, or the process has ended.
    func sleep(for duration: Duration) async -> Bool
    /// Blocks while it resolves a name.
    func addresses(of host: HostAndPort) throws(SetupError) -> [Address]
    /// Escapes another host's text for the terminal.
    func printable(_ text: String) -> String
}

extension TrustEnvironment {
    /// Seconds since 1970.
    var unixTime: Int { Int(wall / 1_000) }

    func pause(for duration: Duration) async throws { guard await sleep(for: duration) else { throw CancellationError() } }

    func randomBytes(_ count: Int) -> [UInt8] { (0..<count).map { _ in UInt8(truncatingIfNeeded: randomBits()) } }

    func randomNumber(in range: ClosedRange<Int>) -> Int {
        range.lowerBound + Int(randomBits() % (UInt64(range.upperBound - range.lowerBound) + 1))
    }
}

extension Array {
    func shuffled(using machine: any TrustEnvironment) -> Self {
        guard count > 1 else { return self }
        var (random, result) = (Random(seed: machine.randomBits()), self)
        random.shuffle(&result)
        return result
    }
}
