/// The time after which a transport repeats the first packet of a handshake. It doubles with each attempt.
package enum HandshakeRetry {
    /// The delay for an unknown round trip, and the maximum. QUIC's default is a second.
    package static let usual = Duration.milliseconds(300)
    /// An allowance for the peer's key exchange and signature.
    private static let processing = Duration.milliseconds(20)

    package static func delay(roundTrip: Duration?) -> Duration { roundTrip.map { min($0 * 5 / 4 + processing, usual) } ?? usual }
}

extension Node {
    /// The round-trip time to the member at an address; nil if it is unknown. O(members).
    package func expectedRoundTrip(to address: Address) -> Duration? {
        let members = membership.members
        guard let position = members.firstIndex(where: { $0.address == address }) else { return nil }
        let entry = members[members.place(at: position)]
        let region = membership.attributes.traits[Int(entry.attributes)].region
        // Members without a region may be anywhere.
        guard region != 0 else { return entry.roundTrip.smoothed }
        // The region comes first, because the member's probes may have included handshakes.
        return broadcast.relays.roundTrip(to: region) ?? (region == broadcast.home ? Broadcast.nearRoundTrip : entry.roundTrip.smoothed)
    }
}
