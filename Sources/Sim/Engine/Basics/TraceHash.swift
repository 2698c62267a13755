import PatinaProtocol

/// A running hash of everything that happened in a run. Two runs with equal hashes did the same things in the same order.
///
/// It covers times, hosts, event kinds and all delivered bytes. Checks are not included, so adding one to a scenario does not change the
/// hash. A timer contributes its time and host but not its purpose, which shows in its effects.
package struct TraceHash {
    package enum Kind: UInt64 {
        case started = 1
        case timer, datagram, message, sessionOpened, sessionBytes, sessionFinished, sessionLost, peerLost, stored, transaction
        case crashed, faultStarted, faultEnded, refused, schemaWork, subscriptions
    }

    private var hasher = Fingerprint.Hasher(seed: 0x7061_7469_6E61)

    package mutating func record(_ kind: Kind, host: Int, at time: Instant) {
        hasher.combine(UInt64(bitPattern: time.nanoseconds))
        hasher.combine(UInt64(host) << 8 | kind.rawValue)
    }

    package mutating func record(_ kind: Kind, host: Int, at time: Instant, bytes: [UInt8]) {
        record(kind, host: host, at: time)
        hasher.combine(bytes)
    }

    package mutating func record(number: UInt64) { hasher.combine(number) }

    package mutating func record(bytes: [UInt8]) { hasher.combine(bytes) }

    package var digest: Fingerprint { hasher.finish() }
}
