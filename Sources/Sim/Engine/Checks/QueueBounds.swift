import PatinaProtocol

/// The check `queues-bounded`: the queue lengths that a node reports are within the scenario's limits, whichever limits the node uses.
///
/// `Node.checkInvariants` verifies that the reported lengths are correct.
package enum QueueBounds {
    package static func problem(_ status: NodeStatus, _ limits: Limits) -> String? {
        let bounds: [(String, Int, Int)] = [
            ("pending chunks", status.pendingChunks - status.joinedChunks, limits.pendingChunks),
            ("cached chunks", status.cachedChunks, limits.cachedChunks),
            ("missing chunks", status.missingChunks, limits.missingChunks), ("own sessions", status.ownSessions, limits.ownSessions),
            ("served sessions", status.servedSessions, limits.servedSessions),
        ]
        return bounds.first { $0.1 > $0.2 }.map { "\($0.1) \($0.0), more than \($0.2)" }
    }
}

/// The check `bytes-bounded`: the queue sizes in bytes are within the scenario's limits. A single oversized chunk is allowed, because it
/// could never be processed otherwise.
package enum ByteBounds {
    package static func problem(_ status: NodeStatus, _ limits: Limits) -> String? {
        if status.pendingBytes > limits.pendingBytes, status.pendingChunks > 1 {
            return "\(status.pendingBytes) pending bytes in \(status.pendingChunks) chunks, more than \(limits.pendingBytes)"
        }
        if status.cachedBytes > limits.cachedBytes, status.cachedChunks > 1 {
            return "\(status.cachedBytes) cached bytes in \(status.cachedChunks) chunks, more than \(limits.cachedBytes)"
        }
        return nil
    }
}
