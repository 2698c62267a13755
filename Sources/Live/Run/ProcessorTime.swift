import PatinaIO

/// The cumulative time counters of the CPUs that this process may use. Other CPUs do not help its agents: a container limited to two of 64
/// CPUs is saturated when those two are.
struct ProcessorTime: Sendable {
    private var idle: UInt64 = 0
    private var total: UInt64 = 0

    /// Nil where there is no `/proc/stat`.
    static var now: ProcessorTime? {
        guard let stat = try? Files.text("/proc/stat") else { return nil }
        return ProcessorTime(stat: stat, status: (try? Files.text("/proc/self/status")) ?? "")
    }

    /// Parses `/proc/stat` and `/proc/self/status`. If none of the listed CPUs is allowed, all of them count.
    init?(stat: String, status: String) {
        let allowed = Self.allowed(status)
        let rows: [[Substring]] = stat.split(separator: "\n").filter { $0.hasPrefix("cpu") }.map { $0.split(separator: " ") }
        let own = rows.filter { row in
            guard let number = Int(row[0].dropFirst(3)) else { return false }
            return allowed.contains { $0.contains(number) }
        }
        for row in own.isEmpty ? Array(rows.prefix(1)) : own {
            // user, nice, system, idle, iowait, irq, softirq, steal: what others stole from a virtual machine counts as busy.
            let numbers = row.dropFirst().prefix(8).compactMap { UInt64($0) }
            guard numbers.count == 8 else { return nil }
            idle += numbers[3] + numbers[4]
            total += numbers.reduce(0, +)
        }
        if total == 0 { return nil }
    }

    /// The line `Cpus_allowed_list: 0-3,8`.
    private static func allowed(_ status: String) -> [ClosedRange<Int>] {
        guard let line = status.split(separator: "\n").first(where: { $0.hasPrefix("Cpus_allowed_list:") }) else { return [] }
        let list: Substring = line.drop { !$0.isNumber }
        return list.split(separator: ",").compactMap { (part: Substring) -> ClosedRange<Int>? in
            let ends = part.split(separator: "-").compactMap { Int($0) }
            guard let first = ends.first, let last = ends.last, first <= last else { return nil }
            return first...last
        }
    }

    func busyShare(since start: ProcessorTime) -> Double? {
        // The iowait counter can decrease (see proc_stat(5)), and the set of CPUs can change.
        guard total > start.total else { return nil }
        return min(1, max(0, 1 - (Double(idle) - Double(start.idle)) / Double(total - start.total)))
    }
}
