import PatinaCore

/// Bounds what goes to one network over UDP, where anybody can ask in another's name: beyond it clients are told to use TCP, which proves
/// who they are. So nobody can be flooded through this server.
struct AnswerAllowance {
    /// Bytes a second for each network, and at once after a rest.
    static let bytesPerSecond: Int64 = 128 << 10
    private static let burst: Int64 = 256 << 10
    /// Networks share cells: those of a cell share its allowance.
    private static let cellCount = 4_096

    private struct Cell {
        var left = AnswerAllowance.burst
        var filled = Instant.zero
    }

    private var cells = [Cell](repeating: Cell(), count: AnswerAllowance.cellCount)
    private let salt: UInt64

    /// - Parameter salt: a random number, so that nobody knows which networks share a cell.
    init(salt: UInt64) { self.salt = salt }

    /// The answer, or, where that is too much for its client, the one that tells it to ask over TCP.
    ///
    /// - Parameter query: nil for what could not be read: the answer is nothing but a header then, and shorter than what came.
    mutating func bounded(_ answer: [UInt8], to query: DNSQuery?, from client: Address, now: Instant) -> [UInt8] {
        guard let query, !take(answer.count, to: client, now: now) else { return answer }
        return DNSReply.askingAgain(query)
    }

    /// Takes an answer's bytes from what its network has left; false when that is less. Programs on this host have no bound.
    mutating func take(_ bytes: Int, to address: Address, now: Instant) -> Bool {
        guard !address.isLoopback else { return true }
        // A host of IPv4, a network of IPv6: whoever has one address there has them all.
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
