import Glibc
import PatinaIO
import PatinaProtocol

/// What the system tells of the machine, or of the part of it that this process was given.
enum Machine {
    /// Processors that this process may keep busy, at least 1: those that it may run on, or fewer where a control group sets a quota.
    static let processors: Int = {
        let present = max(1, sysconf(Int32(_SC_NPROCESSORS_ONLN)))
        guard let quota = quota(), quota > 0 else { return present }
        return min(present, quota)
    }()

    /// Processors' worth of time that the control group grants, rounded up; nil when that is all.
    private static func quota() -> Int? {
        let directory = "/sys/fs/cgroup"
        let words: [String]
        if let line = try? Files.text("\(directory)/cpu.max") {
            words = line.split(whereSeparator: \.isWhitespace).map(String.init)
        } else {
            // The first version of control groups has a file for each number, and -1 for no limit.
            words = ["cpu.cfs_quota_us", "cpu.cfs_period_us"].compactMap { try? Files.text("\(directory)/cpu/\($0)") }
                .map { String($0.prefix { !$0.isWhitespace }) }
        }
        guard words.count == 2, let granted = Int(words[0]), let period = Int(words[1]), granted > 0, period > 0 else { return nil }
        return (granted + period - 1) / period
    }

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
    /// Of this machine, as it is now.
    static var ofMachine: AddressChoice { AddressChoice(interfaces: Machine.interfaces, source: { Sockets.source(towards: $0) }) }
}

extension Address {
    /// Whether this machine has the address now, whatever the port. One that can be bound need not be there: `ip_nonlocal_bind`.
    public var isOfThisMachine: Bool { AddressChoice.ofMachine.has(self) }
}
