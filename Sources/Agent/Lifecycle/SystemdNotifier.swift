import CLinux
import Glibc

/// Reports the agent's state to systemd (sd_notify(3)) through the socket in `NOTIFY_SOCKET`. It does nothing without that variable, and
/// ignores errors.
struct SystemdNotifier: Sendable {
    private let path: String?
    /// The interval between watchdog pings; nil if the watchdog is off.
    let watchdogPeriod: Duration?

    init(environment: [String: String]) {
        let path = environment["NOTIFY_SOCKET"] ?? ""
        self.path = path.hasPrefix("/") || path.hasPrefix("@") ? path : nil
        let isForUs = environment["WATCHDOG_PID"].map { $0 == "\(getpid())" } ?? true
        // Ping at half the watchdog's timeout.
        watchdogPeriod =
            isForUs
            ? environment["WATCHDOG_USEC"].flatMap(Int64.init).flatMap { $0 > 1 ? .microseconds($0 / 2) : nil } : nil
    }

    /// Feeds the watchdog each time `roundTrip` returns, until the task is cancelled. Nil when there is no watchdog. The task is
    /// unstructured, so that a shutdown does not wait for a round trip that is stuck.
    func feedWatchdog(after roundTrip: @escaping @Sendable () async -> Void) -> Task<Void, Never>? {
        guard let watchdogPeriod else { return nil }
        return Task {
            while (try? await Task.sleep(for: watchdogPeriod)) != nil {
                await roundTrip()
                if !Task.isCancelled { send("WATCHDOG=1") }
            }
        }
    }

    /// Keeps systemd from killing the agent during a shutdown that may take longer than the packaged unit's `TimeoutStopSec` of 30 seconds.
    func extendStopTimeout(for shutdown: Duration) {
        let needed = shutdown + .seconds(5)
        if needed > .seconds(30) { send("EXTEND_TIMEOUT_USEC=\(needed.milliseconds * 1_000)") }
    }

    /// - Parameter state: lines such as `READY=1`.
    func send(_ state: String) {
        guard let path else { return }
        var address = sockaddr_un()
        address.sun_family = sa_family_t(AF_UNIX)
        var bytes = Array(path.utf8)
        guard bytes.count < MemoryLayout.size(ofValue: address.sun_path) else { return }
        // An abstract socket: its name starts with a zero byte.
        if bytes[0] == UInt8(ascii: "@") { bytes[0] = 0 }
        withUnsafeMutableBytes(of: &address.sun_path) { $0.copyBytes(from: bytes) }
        let length = socklen_t(MemoryLayout<sockaddr_un>.offset(of: \.sun_path).map { $0 + bytes.count } ?? MemoryLayout<sockaddr_un>.size)
        let descriptor = socket(AF_UNIX, CInt(SOCK_DGRAM.rawValue) | CInt(SOCK_CLOEXEC.rawValue), 0)
        guard descriptor >= 0 else { return }
        defer { close(descriptor) }
        let message = Array(state.utf8)
        withUnsafePointer(to: address) { pointer in
            pointer.withMemoryRebound(to: sockaddr.self, capacity: 1) { raw in
                _ = message.withUnsafeBytes { sendto(descriptor, $0.baseAddress, $0.count, CInt(MSG_NOSIGNAL), raw, length) }
            }
        }
    }
}
