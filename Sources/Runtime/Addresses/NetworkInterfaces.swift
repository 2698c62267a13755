import Glibc
import PatinaIO
import PatinaProtocol

/// Lists the network interfaces of this machine.
enum NetworkInterfaces {
    /// The addresses of all interfaces that are up, in the system's order.
    static var interfaces: [AddressChoice.Interface] {
        var list: UnsafeMutablePointer<ifaddrs>?
        guard getifaddrs(&list) == 0 else { return [] }
        defer { freeifaddrs(list) }
        var result: [AddressChoice.Interface] = []
        var next = list
        while let interface = next?.pointee {
            next = interface.ifa_next
            guard interface.ifa_flags & upFlag != 0, let raw = interface.ifa_addr, let address = Address(UnsafeRawPointer(raw)) else {
                continue
            }
            result.append(.init(name: interface.ifa_name.map { String(cString: $0) } ?? "", address: address))
        }
        return result
    }

    /// `IFF_UP` of net/if.h.
    private static let upFlag: UInt32 = 1
}

extension AddressChoice {
    /// Uses this machine's current interfaces and routes.
    static var ofMachine: AddressChoice { AddressChoice(interfaces: NetworkInterfaces.interfaces, source: { Sockets.source(towards: $0) }) }
}

extension Address {
    /// Whether an interface of this machine currently has the address, ignoring the port. A successful bind does not prove that, because of
    /// `ip_nonlocal_bind`.
    public var isOfThisMachine: Bool { AddressChoice.ofMachine.has(self) }
}
