import CSQLite
import Synchronization

/// A VFS shim that detects when SQL reads the current time, whether through `'now'`, `CURRENT_TIMESTAMP`, `date()` or another form.
///
/// It is registered while it is alive, and has to outlive the connection that uses it.
package final class ClockWatch {
    package let name: String
    private let vfs: UnsafeMutablePointer<patina_clock_front>
    private let characters: UnsafeMutablePointer<CChar>
    private static let count = Atomic<Int>(0)

    /// - Parameter below: the name of a VFS; nil for the default one.
    init?(below: String?) {
        SQLiteLibrary.prepare()
        guard let found = sqlite3_vfs_find(below) else { return nil }
        // Each connection has its own shim, so that only its statements are counted.
        name = "patina-clock-\(Self.count.add(1, ordering: .relaxed).newValue)"
        let text = Array(name.utf8CString)
        characters = .allocate(capacity: text.count)
        characters.initialize(from: text, count: text.count)
        vfs = .allocate(capacity: 1)
        vfs.initialize(to: patina_clock_front(base: found.pointee, below: found, readings: 0))
        vfs.pointee.base.pNext = nil
        vfs.pointee.base.zName = UnsafePointer(characters)
        vfs.pointee.base.xCurrentTime = { vfs, time in
            guard let shim = ClockWatch.shim(vfs), let below = shim.pointee.below else { return SQLITE_ERROR }
            shim.pointee.readings += 1
            return below.pointee.xCurrentTime(below, time)
        }
        if found.pointee.iVersion >= 2, found.pointee.xCurrentTimeInt64 != nil {
            vfs.pointee.base.xCurrentTimeInt64 = { vfs, time in
                guard let shim = ClockWatch.shim(vfs), let below = shim.pointee.below else { return SQLITE_ERROR }
                shim.pointee.readings += 1
                return below.pointee.xCurrentTimeInt64(below, time)
            }
        }
        let code = sqlite3_vfs_register(base, 0)
        precondition(code == SQLITE_OK, "registering a VFS must succeed")
    }

    deinit {
        sqlite3_vfs_unregister(base)
        vfs.deallocate()
        characters.deallocate()
    }

    /// How often the clock was read.
    package var readings: Int64 { vfs.pointee.readings }

    private var base: UnsafeMutablePointer<sqlite3_vfs> { UnsafeMutableRawPointer(vfs).assumingMemoryBound(to: sqlite3_vfs.self) }

    private static func shim(_ vfs: UnsafeMutablePointer<sqlite3_vfs>?) -> UnsafeMutablePointer<patina_clock_front>? {
        vfs.map { UnsafeMutableRawPointer($0).assumingMemoryBound(to: patina_clock_front.self) }
    }
}
