import CLinux
import Glibc

/// Gives the system back what this process has freed, once it has half of the memory that it may use.
///
/// The C library keeps small pieces for later and takes large ones from the system. So a process holds the most that it ever had in small
/// pieces, and its large ones on top: more than it ever uses at once, and in time more than a small container has.
package struct FreedMemory {
    /// Bytes that the process may hold without giving any back.
    private let harmless: Int
    /// Bytes by which it grows before it gives back again: that takes milliseconds, in which no thread gets memory.
    private let step: Int
    /// The least that it has held since it gave back.
    private var least = 0

    init(available: Int) { (harmless, step) = (available / 2, available / 32) }

    /// Gives back when that is due.
    ///
    /// - Parameter held: bytes that the process holds at this moment.
    /// - Returns: whether it holds so much that the next look is urgent.
    mutating func look(held: () -> Int, giveBack: () -> Void) -> Bool {
        let bytes = held()
        least = min(least, bytes)
        guard bytes > harmless else { return false }
        if bytes - least >= step {
            giveBack()
            least = held()
        }
        return true
    }

    /// Looks from now on, on a thread of its own: every second, and every 20 ms while it is urgent. Not where /proc is missing.
    ///
    /// - Parameter available: bytes.
    package static func lookAfter(available: Int) {
        // Stays open, because whoever lacks memory may lack descriptors too.
        let file = open("/proc/self/statm", O_RDONLY | O_CLOEXEC)
        guard file >= 0 else { return }
        startThread(named: "patina-memory") {
            var memory = FreedMemory(available: available)
            while true { usleep(memory.look(held: { held(by: file) }, giveBack: patina_return_freed_memory) ? 20_000 : 999_999) }
        }
    }

    /// Bytes in memory that are of no file, as a process's `statm` says: its second number less its third, in pages.
    static func held(by file: Int32) -> Int {
        withUnsafeTemporaryAllocation(of: UInt8.self, capacity: 128) { text in
            let count = max(0, pread(file, text.baseAddress, text.count, 0))
            let pages = text[..<count].split(separator: UInt8(ascii: " ")).compactMap { Int(String(decoding: $0, as: UTF8.self)) }
            return pages.count > 2 ? (pages[1] - pages[2]) * sysconf(Int32(_SC_PAGESIZE)) : 0
        }
    }
}
