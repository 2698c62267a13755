import CLinux
import Glibc

/// How much memory this process may use, and what says so: the machine, a control group that it is in, or a limit of its own.
public struct AvailableMemory: Hashable, Sendable {
    public var bytes: Int
    /// For people: `the control group /system.slice/patina.service`.
    public var source: String

    public init(bytes: Int, source: String) {
        self.bytes = bytes
        self.source = source
    }

    /// The smallest limit that there is at this moment.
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

    /// Makes this process thrifty where there is less than 1 GiB: all threads share two pools of memory, and what one has freed others can
    /// take, or the system, where it was large or memory gets scarce (`FreedMemory`). Where there is more, it becomes cheaper
    /// to free on one thread what another has taken, as requests do. To be called once, before most threads are started.
    public func economise() {
        let isLittle = bytes < 1 << 30
        if isLittle || Self.isAddressSpaceScarce { patina_bound_memory_pools(2, 1 << 20) }
        guard isLittle else { return patina_free_small_pieces_unlocked() }
        FreedMemory.lookAfter(available: bytes)
    }

    /// Each pool of memory reserves 64 MiB of addresses, used or not. With a pool for each thread, they would take most of what a
    /// `ulimit -v` of a few GiB allows, and an allocation within its budget would fail.
    private static var isAddressSpaceScarce: Bool {
        var limit = rlimit()
        return getrlimit(__rlimit_resource_t(RLIMIT_AS.rawValue), &limit) == 0 && limit.rlim_cur <= 4 << 30
    }

    /// The limits of the control groups that this process is in, and of all above them, as far as they are to be seen here.
    ///
    /// - Parameter text: the content of a file; nil when there is none.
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
            // Within a container the mount may begin at the container's own group, by whatever path the host knows that.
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
                    // Of the groups above, too, that cannot be seen from here.
                    for line in statistics.split(separator: "\n") where line.hasPrefix("hierarchical_memory_limit ") {
                        if let limit = Int(line.drop { $0 != " " }.dropFirst()) { found.append(limit) }
                    }
                }
                // The first version says "none" by a number that no machine has.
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
