import PatinaIO
import PatinaProtocol
import PatinaTrust

/// A `TrustEnvironment` with this machine's clocks, random numbers and resolver.
protocol LocalEnvironment: TrustEnvironment {}

extension LocalEnvironment {
    var crypto: any Cryptography { .gnuTLS }
    var now: Instant { .now }
    var wall: Int64 { unixMilliseconds() }

    func randomBits() -> UInt64 { .random(in: 0...UInt64.max) }
    func sleep(for duration: Duration) async -> Bool { (try? await Task.sleep(for: duration)) != nil }
    func addresses(of host: HostAndPort) throws(SetupError) -> [Address] { try host.addresses() }
    func printable(_ text: String) -> String { VisibleText.escaped(text) }
}

/// The environment of a command.
struct LocalMachine: LocalEnvironment {}
