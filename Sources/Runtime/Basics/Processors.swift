import Glibc
import PatinaIO

/// The number of CPUs available to this process.
package enum Processors {
    /// At least 1: the CPUs in the affinity mask, or fewer if a control group sets a quota.
    package static let usable: Int = {
        let present = sysconf(Int32(_SC_NPROCESSORS_ONLN))
        return max(1, min(present, allowed ?? present, quota ?? present))
    }()

    /// The bits of the line `Cpus_allowed: ff,0000000f`.
    private static var allowed: Int? {
        let name = "Cpus_allowed:"
        let status = (try? Files.text("/proc/self/status")) ?? ""
        guard let line = status.split(separator: "\n").first(where: { $0.hasPrefix(name) }) else { return nil }
        return line.dropFirst(name.count).compactMap(\.hexDigitValue).reduce(0) { $0 + $1.nonzeroBitCount }
    }

    /// The CPU quota, rounded up. cgroup v1 has one file per number, and uses -1 for no limit.
    private static var quota: Int? {
        let texts = ["cpu.max", "cpu/cpu.cfs_quota_us", "cpu/cpu.cfs_period_us"].compactMap { try? Files.text("/sys/fs/cgroup/\($0)") }
        let words = texts.joined().split(whereSeparator: \.isWhitespace)
        guard words.count == 2, let granted = Int(words[0]), let period = Int(words[1]), granted > 0, period > 0 else { return nil }
        return (granted + period - 1) / period
    }
}
