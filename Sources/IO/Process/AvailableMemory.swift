import CLinux
import Glibc

/// The memory limit of this process and its source: physical memory, a control group or a resource limit.
public struct AvailableMemory: Hashable, Sendable {
    public var bytes: Int
    /// For messages, such as `the control group /system.slice/patina.service`.
    public var source: String

    public init(bytes: Int, source: String) {
        self.bytes = bytes
        self.source = source
    }

    /// Returns the smallest limit that currently applies.
    public static func find() -> AvailableMemory {
        let machine = sysconf(Int32(_SC_PHYS_PAGES)) * sysconf(Int32(_SC_PAGESIZE))
        var limits = [AvailableMemory(bytes: machine > 0 ? machine : .max, source: "the machine")]
        limits += controlGroups { try? Files.text($0) }
        for (resource, name) in [(RLIMIT_AS, "ulimit -v"), (RLIMIT_DATA, "ulimit -d")] {
            var limit = rlimit()
            guard getrlimit(__rlimit_resource_t(resource.rawValue), &limit) == 0, limit.rlim_cur < rlim_t(Int.max) else { continue }
            limits.append(AvailableMemory(bytes: Int(limit.rlim_cur), source: name))
        }
        return limits.min { $0.bytes < $1.bytes } ?? limits[0]
    }

    /// Tunes malloc for this limit. Below 1 GiB, all threads share two arenas, and freed memory returns to the system if the block was
    /// large or memory is scarce (`MemoryTrimmer`). With more memory, it makes freeing on another thread cheaper, which requests do often.
    /// Call it once, before most threads start.
    public func tuneAllocator() {
        let isLittle = bytes < 1 << 30
        if isLittle || Self.isAddressSpaceScarce { patina_bound_memory_pools(2, 1 << 20) }
        guard isLittle else { return patina_free_small_pieces_unlocked() }
        MemoryTrimmer.startMonitoring(available: bytes)
    }

    /// Each malloc arena reserves 64 MiB of address space. One arena per thread would use up most of a `ulimit -v` of a few GiB, and
    /// allocations within the budget would fail.
    private static var isAddressSpaceScarce: Bool {
        var limit = rlimit()
        return getrlimit(__rlimit_resource_t(RLIMIT_AS.rawValue), &limit) == 0 && limit.rlim_cur <= 4 << 30
    }

    /// The limits of this process's control groups and of their visible ancestors.
    ///
    /// - Parameter text: returns the content of a file, or nil if it does not exist.
    static func controlGroups(_ text: (String) -> String?) -> [AvailableMemory] {
        let groups = (text("/proc/self/cgroup") ?? "").split(separator: "\n").map { line in
            line.split(separator: ":", maxSplits: 2, omittingEmptySubsequences: false)
        }
        var limits: [AvailableMemory] = []
        for line in (text("/proc/self/mountinfo") ?? "").split(separator: "\n") {
            // 36 25 0:31 /root /mount/point rw - cgroup2 cgroup2 rw
            let words = line.split(separator: " ")
            guard let dash = words.firstIndex(of: "-"), dash >= 5, words.count > dash + 3 else { continue }
            let isFirstVersion = words[dash + 1] == "cgroup" && words[dash + 3].split(separator: ",").contains("memory")
            guard isFirstVersion || words[dash + 1] == "cgroup2" else { continue }
            let own = groups.first { group in
                group.count == 3 && (isFirstVersion ? group[1].split(separator: ",").contains("memory") : group[0] == "0")
            }
            guard let own else { continue }
            // In a container the mount may be rooted at the container's own group, under the host's path for it.
            var path = String(own[2])
            let root = words[3]
            if root != "/", path.hasPrefix(root) { path = String(path.dropFirst(root.count)) }
            if path.contains("/..") { path = "" }
            while true {
                while path.hasSuffix("/") { path.removeLast() }
                let directory = "\(words[4])\(path)"
                let names = isFirstVersion ? ["memory.limit_in_bytes"] : ["memory.max", "memory.high"]
                var found = names.compactMap { name in text("\(directory)/\(name)").flatMap { Int($0.prefix { !$0.isWhitespace }) } }
                if isFirstVersion, let statistics = text("\(directory)/memory.stat") {
                    // This includes ancestors that are not visible from here.
                    for line in statistics.split(separator: "\n") where line.hasPrefix("hierarchical_memory_limit ") {
                        if let limit = Int(line.drop { $0 != " " }.dropFirst()) { found.append(limit) }
                    }
                }
                // cgroup v1 expresses "no limit" as a huge number.
                if let limit = found.min(), limit > 0, limit < 1 << 60 {
                    limits.append(AvailableMemory(bytes: limit, source: "the control group \(path.isEmpty ? "/" : path)"))
                }
                guard let slash = path.lastIndex(of: "/") else { break }
                path = String(path[..<slash])
            }
        }
        return limits
    }
}
