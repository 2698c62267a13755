import PatinaProtocol

/// When the relay passed each datagram on, and how late: what its error is taken out of the figures by.
package struct RelayPasses: Sendable {
    /// Datagrams that are remembered, with 24 bytes each. The error of later ones stays in the figures.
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

    /// The datagram that brought a message. The relay cannot read them, so it is taken to be the last of its link before the message was
    /// there. Of its error, no more counts than lies after the message was sent.
    ///
    /// - Returns: nil when none is known in between.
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
