import PatinaIO
import PatinaProtocol
import PatinaRuntime
import PatinaTrust

extension HostAndPort {
    /// Debian's /etc/hosts maps the machine's own name to this address.
    private static let ownNameAddress: UInt32 = 0x7F00_0101

    /// The addresses of the host, IPv4 first, because agents usually listen on IPv4. Blocks while it resolves a name.
    package func addresses() throws(SetupError) -> [Address] {
        if let literal { return [literal] }
        do throws(HostLookup.Failure) {
            let found = try HostLookup.addresses(of: host, port: port)
            return found.filter { $0.ipv4 != nil } + found.filter { $0.ipv4 == nil }
        } catch {
            throw SetupError("cannot resolve \(host): \(error.reason); check the name, or use an IP address")
        }
    }

    /// The address that a member with this name advertises.
    ///
    /// - Parameter isLocal: the name is that of this machine, so its own addresses are preferred.
    package func memberAddress(isLocal: Bool) throws(SetupError) -> Address {
        if let literal { return literal }
        let found = try addresses().filter { $0.ipv4 != Self.ownNameAddress && !$0.isUnspecified }
        let routable = found.filter { !$0.isLoopback }
        guard let address = routable.first(where: { isLocal && $0.isOfThisMachine }) ?? routable.first ?? found.first else {
            throw SetupError("\(host) resolves to no address that other hosts can reach (see /etc/hosts): use an IP address")
        }
        return address
    }
}
