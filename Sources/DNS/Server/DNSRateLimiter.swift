import PatinaCore

/// Rate-limits UDP responses per client network, to prevent reflection attacks with spoofed source addresses. A client over its limit is
/// asked to retry over TCP, which proves its address.
struct DNSRateLimiter {
    /// The rate and the burst size of each network's token bucket, in bytes.
    static let bytesPerSecond: Int64 = 128 << 10
    private static let burst: Int64 = 256 << 10
    /// Networks are hashed to this many buckets, and share a bucket on collision.
    private static let cellCount = 4_096

    private struct Cell {
        var left = DNSRateLimiter.burst
        var filled = Instant.zero
    }

    private var cells = [Cell](repeating: Cell(), count: DNSRateLimiter.cellCount)
    private let salt: UInt64

    /// - Parameter salt: a random number, so that collisions cannot be predicted.
    init(salt: UInt64) { self.salt = salt }

    /// Returns the response, or a truncated one if the client is over its limit.
    ///
    /// - Parameter query: nil if it could not be parsed. The response is then only a header, which is smaller than the query.
    mutating func bounded(_ answer: [UInt8], to query: DNSQuery?, from client: Address, now: Instant) -> [UInt8] {
        guard let query, !take(answer.count, to: client, now: now) else { return answer }
        return DNSReply.askingAgain(query)
    }

    /// Charges the bytes to the client's bucket. Returns false if it has too few left. Loopback clients are not limited.
    mutating func take(_ bytes: Int, to address: Address, now: Instant) -> Bool {
        guard !address.isLoopback else { return true }
        // IPv4 is limited per host and IPv6 per /64, because one IPv6 client controls the whole prefix.
        let network = address.ipv4.map(UInt64.init) ?? address.high
        let place = Int(((network ^ salt) &* 0x9E37_79B9_7F4A_7C15) >> 52)
        let passed = min(max(0, (now - cells[place].filled).nanoseconds), 10_000_000_000)
        cells[place].filled = now
        cells[place].left = min(Self.burst, cells[place].left + passed * Self.bytesPerSecond / 1_000_000_000)
        guard cells[place].left >= Int64(bytes) else { return false }
        cells[place].left -= Int64(bytes)
        return true
    }
}
