import PatinaProtocol

/// Records when the relay of a live run forwarded each datagram and how late it was, so that its delay error can be subtracted from the
/// latencies.
package struct RelayPasses: Sendable {
    /// The maximum number of recorded datagrams, at 24 bytes each. The error of later ones is not corrected.
    static let limit = 2_000_000

    struct Pass: Sendable {
        let at: Instant
        let error: Duration
    }

    private struct Link: Hashable {
        let from: Int
        let to: Int
    }

    private var links: [Link: [Pass]] = [:]
    private var count = 0

    package init() {}

    /// - Parameter at: by the machine's clock; ascending for each link.
    package mutating func record(from: Int, to: Int, at: Instant, error: Duration) {
        guard count < Self.limit else { return }
        count += 1
        links[Link(from: from, to: to), default: []].append(Pass(at: at, error: error))
    }

    /// The datagram that carried a message. The relay cannot decrypt datagrams, so this assumes the last one on the link before the message
    /// arrived. Only the part of its error after the message was sent counts.
    ///
    /// - Returns: nil if no datagram was recorded between the two times.
    func carrier(from: Int, to: Int, sent: Instant, arrived: Instant) -> Pass? {
        guard let passes = links[Link(from: from, to: to)] else { return nil }
        var (low, high) = (0, passes.count)
        while low < high {
            let middle = (low + high) / 2
            if passes[middle].at <= arrived { low = middle + 1 } else { high = middle }
        }
        guard low > 0, passes[low - 1].at >= sent else { return nil }
        let pass = passes[low - 1]
        return Pass(at: pass.at, error: min(pass.error, pass.at - sent))
    }
}
