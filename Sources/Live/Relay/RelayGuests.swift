import PatinaProtocol

/// Translates the addresses of enrollment clients, such as `patina init join`, as a NAT does. They send from a new port for each request,
/// so each borrows one of the relay's spare sockets, at which the agents answer it.
struct RelayGuests {
    struct Guest {
        let address: Address
        /// The node whose links it uses, if that is known.
        let node: Int?
    }

    /// The number of concurrent clients. A further one replaces the oldest.
    static let limit = 32

    private let sockets: Range<Int>
    private var guests: [Int: Guest] = [:]
    private var admitted = 0

    init(sockets: Range<Int>) { self.sockets = sockets }

    subscript(socket: Int) -> Guest? { guests[socket] }

    /// Returns nil if the relay has no spare sockets.
    mutating func socket(of address: Address, node: Int?) -> Int? {
        if let known = guests.first(where: { $0.value.address == address }) { return known.key }
        guard !sockets.isEmpty else { return nil }
        let socket = sockets.lowerBound + admitted % sockets.count
        guests[socket] = Guest(address: address, node: node)
        admitted += 1
        return socket
    }
}
