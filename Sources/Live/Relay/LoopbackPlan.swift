import PatinaProtocol

/// Assigns loopback addresses to the agents of a live run. All agents use the same port.
///
/// Agent n binds 127.1.0.(n+1) and advertises 127.2.0.(n+1), which the relay owns. All traffic between agents therefore goes through the
/// relay, which identifies the sender by its source address.
struct LoopbackPlan: Hashable, Sendable {
    /// The maximum number of agents, since they share one machine.
    static let agentsMaximum = 64

    let port: UInt16

    /// Where an agent listens: for gossip over UDP, for HTTP over TCP.
    func bound(_ index: Int) -> Address { Address(ipv4: 0x7F01_0000 | UInt32(index + 1), port: port) }

    /// The address that the agent advertises to its peers.
    func advertised(_ index: Int) -> Address { Address(ipv4: 0x7F02_0000 | UInt32(index + 1), port: port) }

    /// The agent's PostgreSQL port and its Consul API.
    func postgres(_ index: Int) -> Address { Address(ipv4: 0x7F03_0000 | UInt32(index + 1), port: port) }
    func consul(_ index: Int) -> Address { Address(ipv4: 0x7F04_0000 | UInt32(index + 1), port: port) }

    /// Where the services of the agent's host listen, each on a port that the system chooses.
    func backends(_ index: Int) -> Address { Address(ipv4: 0x7F05_0000 | UInt32(index + 1), port: 0) }

    /// The agent that is bound to an IPv4 address, if any.
    static func index(ofBound ipv4: UInt32, among count: Int) -> Int? {
        guard ipv4 >> 16 == 0x7F01 else { return nil }
        let index = Int(ipv4 & 0xFFFF) - 1
        return index >= 0 && index < count ? index : nil
    }

    /// The agent that advertises an address, if any.
    static func index(ofAdvertised address: Address, among count: Int) -> Int? {
        guard let ipv4 = address.ipv4, ipv4 >> 16 == 0x7F02 else { return nil }
        let index = Int(ipv4 & 0xFFFF) - 1
        return index >= 0 && index < count ? index : nil
    }
}
