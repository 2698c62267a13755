import CLinux
import Glibc

/// Returns freed heap memory to the system once the process holds half of its memory limit.
///
/// glibc keeps small freed blocks for reuse and maps large ones separately. A process therefore holds its peak of small blocks plus its
/// current large ones. That is more than it ever uses at once, and eventually more than a small container allows.
package struct MemoryTrimmer {
    /// Below this many bytes nothing is trimmed.
    private let trimThreshold: Int
    /// The growth in bytes between two trims. A trim takes milliseconds and blocks all allocation.
    private let step: Int
    /// The lowest usage since the last trim.
    private var least = 0

    init(available: Int) { (trimThreshold, step) = (available / 2, available / 32) }

    /// Trims if a trim is due.
    ///
    /// - Parameter held: returns the bytes that the process currently holds.
    /// - Returns: whether usage is high enough that the next check is urgent.
    mutating func check(held: () -> Int, giveBack: () -> Void) -> Bool {
        let bytes = held()
        least = min(least, bytes)
        guard bytes > trimThreshold else { return false }
        if bytes - least >= step {
            giveBack()
            least = held()
        }
        return true
    }

    /// Starts a thread that checks every second, or every 20 ms while usage is high. Does nothing without /proc.
    ///
    /// - Parameter available: the memory limit in bytes.
    package static func startMonitoring(available: Int) {
        // Kept open, because a process that is short of memory may be short of descriptors too.
        let file = open("/proc/self/statm", O_RDONLY | O_CLOEXEC)
        guard file >= 0 else { return }
        startThread(named: "patina-memory") {
            var memory = MemoryTrimmer(available: available)
            while true { usleep(memory.check(held: { held(by: file) }, giveBack: patina_return_freed_memory) ? 20_000 : 999_999) }
        }
    }

    /// Anonymous resident bytes: the second field of `statm` minus the third, which are in pages.
    static func held(by file: Int32) -> Int {
        withUnsafeTemporaryAllocation(of: UInt8.self, capacity: 128) { text in
            let count = max(0, pread(file, text.baseAddress, text.count, 0))
            let pages = text[..<count].split(separator: UInt8(ascii: " ")).compactMap { Int(String(decoding: $0, as: UTF8.self)) }
            return pages.count > 2 ? (pages[1] - pages[2]) * sysconf(Int32(_SC_PAGESIZE)) : 0
        }
    }
}
