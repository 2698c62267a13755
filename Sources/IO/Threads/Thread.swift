import CLinux
import Glibc
import PatinaCore

/// Starts a detached thread of the operating system, for calls that block: they have no place on an event loop, nor on the
/// cooperative pool of Swift's tasks.
///
/// - Parameter name: for debuggers and `top`; the system keeps 15 bytes.
public func startThread(named name: String, _ body: @escaping @Sendable () -> Void) {
    let start = ThreadStart(name: name, body: body)
    let argument = Unmanaged.passRetained(start).toOpaque()
    var thread = pthread_t()
    let code = pthread_create(&thread, nil, { raw in runThread(raw) }, argument)
    precondition(code == 0, "the system refused a thread (\(name)) with error \(code): raise the limit on processes (ulimit -u)")
    pthread_detach(thread)
}

private final class ThreadStart: Sendable {
    let name: String
    let body: @Sendable () -> Void

    init(name: String, body: @escaping @Sendable () -> Void) {
        self.name = name
        self.body = body
    }
}

private func runThread(_ raw: UnsafeMutableRawPointer?) -> UnsafeMutableRawPointer? {
    guard let raw else { return nil }
    let start = Unmanaged<ThreadStart>.fromOpaque(raw).takeRetainedValue()
    nameThread(start.name)
    start.body()
    return nil
}

/// Through the file system, as glibc hides `pthread_setname_np` from Swift.
private func nameThread(_ name: String) {
    let file = open("/proc/thread-self/comm", O_WRONLY | O_CLOEXEC)
    guard file >= 0 else { return }
    let bytes = Array(name.utf8.prefix(15))
    _ = write(file, bytes, bytes.count)
    close(file)
}

/// The system's number for a thread.
public struct ThreadNumber: Hashable, Sendable {
    private let number: pid_t

    /// That of the calling thread.
    public static var current: ThreadNumber { ThreadNumber(number: gettid()) }

    /// From now on the thread gets processor time only as far as others of this machine leave it. Cannot be taken back.
    public func giveWay() { _ = setpriority(__priority_which_t(PRIO_PROCESS.rawValue), id_t(bitPattern: number), 15) }

    /// Since Linux 6.12 a thread that wakes goes before those with a longer slice, and gets no larger a share for it. Needs no privilege;
    /// earlier kernels ignore it.
    package func ask(forSlice slice: Duration) {
        guard var words = attributes else { return }
        words[Self.sliceWord] = UInt64(slice.nanoseconds)
        _ = patina_set_scheduling(number, &words)
    }

    private static let sliceWord = 3

    /// The words of `struct sched_attr`: size and policy, flags, niceness and priority, runtime, deadline, period.
    private var attributes: [UInt64]? {
        var words = [UInt64](repeating: 0, count: 6)
        return patina_get_scheduling(number, &words) == 0 && words[0] >> 32 == UInt64(SCHED_OTHER) ? words : nil
    }
}
