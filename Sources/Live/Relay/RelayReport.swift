import PatinaProtocol
import PatinaSim

/// The traffic counters and timing accuracy of the `Relay`, which forwards the agents' datagrams in a live run.
package struct RelayReport: Sendable {
    /// Datagrams that were handed to their receiver, and their bytes.
    package internal(set) var delivered: UInt64 = 0
    package internal(set) var deliveredBytes: UInt64 = 0
    package internal(set) var lost: UInt64 = 0
    package internal(set) var doubled: UInt64 = 0
    package internal(set) var corrupted: UInt64 = 0
    /// Dropped at the tail of a link's full queue, as the model says.
    package internal(set) var queueFull: UInt64 = 0
    /// Dropped by a partition.
    package internal(set) var cut: UInt64 = 0
    /// Sent from or to an address that belongs to no agent.
    package internal(set) var unroutable: UInt64 = 0
    /// When the first datagram was lost to the link's rate of loss; nil when none was.
    package internal(set) var firstLoss: Instant?
    /// What the network faults did to datagrams for running agents.
    var effects = FaultEffects()

    // Timing accuracy.

    /// How much later than the link model required each datagram was sent.
    package internal(set) var delayError = Histogram()
    /// The same for each datagram.
    package internal(set) var passes = RelayPasses()
    /// Datagrams that the kernel dropped because the relay did not read them in time.
    package internal(set) var socketDrops: UInt64 = 0
    /// Datagrams that the kernel refused to send.
    package internal(set) var refused: UInt64 = 0
    /// Datagrams dropped because the relay's buffer was full.
    package internal(set) var overflow: UInt64 = 0

    package init() {}
}

extension RelayReport {
    /// How the machine failed to keep up. If the result is not empty, the run is unreliable.
    ///
    /// - Parameters:
    ///   - bound: the user's limit for the 99th percentile of the delay error, if any. It replaces `effects`.
    ///   - effects: how the delay error may have affected the result of the run.
    func unusableReasons(_ bound: Duration?, effects: [String] = []) -> [String] {
        var reasons = bound == nil ? effects : []
        let error = delayError.milliseconds(percentile: 990)
        if let most = bound.map({ Double($0.nanoseconds) / 1e6 }), error > most {
            reasons.append("the 99th percentile of the relay's delay error is \(error) ms, more than \(most) ms")
        }
        for (count, what) in [
            (socketDrops, "were dropped at the relay's sockets"), (refused, "were refused by the kernel"),
            (overflow, "were dropped because the relay's buffer was full"),
        ] where count > 0 {
            reasons.append("\(count) datagrams \(what)")
        }
        return reasons.map { "the machine could not keep up: \($0)" }
    }
}
