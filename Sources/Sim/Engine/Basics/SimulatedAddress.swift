import PatinaProtocol

/// Converts between the number of a simulated host and its network address.
package enum SimulatedAddress {
    /// The address encodes the host number, so no lookup table is needed.
    package static func address(of index: Int) -> Address { Address(ipv4: 0x0A00_0000 | UInt32(index + 1), port: 4_001) }

    /// The number of the host with this address; nil when there is none.
    package static func index(of address: Address, among count: Int) -> Int? {
        guard let ipv4 = address.ipv4, ipv4 >> 24 == 10, address.port == 4_001 else { return nil }
        let index = Int(ipv4 & 0xFF_FFFF) - 1
        return index >= 0 && index < count ? index : nil
    }
}
