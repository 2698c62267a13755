import CLinux
import Glibc
import PatinaCore

/// Starts a detached OS thread for blocking calls, which must not run on an event loop or Swift's cooperative pool.
///
/// - Parameter name: for debuggers and `top`. The kernel keeps 15 bytes.
public func startThread(named name: String, _ body: @escaping @Sendable () -> Void) {
    let start = ThreadStart(name: name, body: body)
    let argument = Unmanaged.passRetained(start).toOpaque()
    var thread = pthread_t()
    let code = pthread_create(&thread, nil, { raw in runThread(raw) }, argument)
    precondition(code == 0, "failed to start thread \(name) (error \(code)); raise the process limit (ulimit -u)")
    pthread_detach(thread)
}

/// The name and body of a new thread, boxed so that they can be passed through `pthread_create`.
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

/// Uses /proc, because glibc does not expose `pthread_setname_np` to Swift.
private func nameThread(_ name: String) {
    let file = open("/proc/thread-self/comm", O_WRONLY | O_CLOEXEC)
    guard file >= 0 else { return }
    let bytes = Array(name.utf8.prefix(15))
    _ = write(file, bytes, bytes.count)
    close(file)
}

/// A kernel thread ID, used to adjust the thread's scheduling.
public struct ThreadID: Hashable, Sendable {
    private let number: pid_t

    /// The calling thread.
    public static var current: ThreadID { ThreadID(number: gettid()) }

    /// Sets the thread's nice value to 15, so that it mostly uses idle CPU time. This cannot be undone.
    public func lowerPriority() { _ = setpriority(__priority_which_t(PRIO_PROCESS.rawValue), id_t(bitPattern: number), 15) }

    /// Sets the thread's time slice. Since Linux 6.12 a waking thread preempts threads with a longer slice, without getting a larger CPU
    /// share. No privilege is needed, and earlier kernels ignore it.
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
