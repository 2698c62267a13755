import Glibc
import PatinaAccess
import PatinaCore
import PatinaIO
import PatinaPostgresTypes
import PatinaPostgresWire

/// A session's blocking use of its socket. Every wait ends when the session is terminated.
final class SessionConnection {
    enum Wakeup {
        case received
        /// Another thread has changed the `SessionControl`.
        case signalled
        case timedOut
    }

    @exclusivity(unchecked) var requests = RequestMachine()
    @exclusivity(unchecked) var output = BackendWriter()
    /// The lease that pays for the time spent waiting for the socket.
    var lease: (any SQLTransaction)?
    let control: SessionControl
    /// Names the client in health problems and in the log.
    private(set) lazy var clientName =
        "PostgreSQL session \(control.key.process)" + (Sockets.peerAddress(of: control.socket.descriptor).map { " from \($0)" } ?? "")
    private let buffer = UnsafeMutableRawBufferPointer.allocate(byteCount: PostgresLimits.socketBytes, alignment: 1)
    private let canBlock: Bool
    private let inputCharge: SessionCharge

    init(_ control: SessionControl, memory: SessionMemory) {
        self.control = control
        canBlock = control.socket.allowBlocking()
        inputCharge = SessionCharge(memory, allowance: SessionCharge.allowance)
    }

    deinit { buffer.deallocate() }

    /// Sends all output, and blocks while the client does not read.
    func flush() throws(PostgresError) {
        guard !output.bytes.isEmpty else { return }
        var sent = 0
        defer {
            if output.bytes.capacity > 4 * PostgresLimits.socketBytes {
                output.bytes = Array(output.bytes[sent...])
            } else {
                output.bytes.removeFirst(sent)
            }
        }
        while sent < output.bytes.count {
            guard let count = control.socket.send(output.bytes[sent...]) else { throw end(.disconnected) }
            sent += count
            guard count == 0 else { continue }
            try control.checkTermination()
            _ = wait(for: POLLOUT, until: nil)
        }
    }

    func flushIfFull() throws(PostgresError) { if output.bytes.count >= PostgresLimits.socketBytes { try flush() } }

    /// Waits for more input.
    ///
    /// - Parameter wantsSignals: if false, only a termination must end the wait, which can save a system call.
    func receive(until deadline: Instant? = nil, wantsSignals: Bool = true) throws(PostgresError) -> Wakeup {
        try chargeInput()
        if canBlock, !wantsSignals, deadline == nil {
            lease?.setWaitingForClient(true)
            defer { lease?.setWaitingForClient(false) }
            guard let count = try control.receiveBlocking(into: buffer) else { throw end(.disconnected) }
            requests.receive(UnsafeRawBufferPointer(rebasing: buffer[..<count]))
            return count > 0 ? .received : .signalled
        }
        while true {
            try control.checkTermination()
            // TLS may hold decrypted bytes that the socket does not show.
            if control.socket.tls != nil, try receiveAvailable() { return .received }
            let wakeup = wait(for: POLLIN, until: deadline)
            guard wakeup == .received else { return wakeup }
            if try receiveAvailable() { return .received }
        }
    }

    /// Reads what has already arrived. Returns false if that is nothing.
    func receiveAvailable() throws(PostgresError) -> Bool {
        guard let count = control.socket.receive(into: buffer) else { throw end(.disconnected) }
        requests.receive(UnsafeRawBufferPointer(rebasing: buffer[..<count]))
        return count > 0
    }

    /// Terminates the session, and returns the reason for the caller to throw.
    func end(_ reason: PostgresError) -> PostgresError {
        control.terminate(reason)
        return reason
    }

    /// A message exists about three times while it is handled: in a buffer that grows by doubling, and decoded.
    private func chargeInput() throws(PostgresError) {
        do throws(PostgresError) { try inputCharge.set(3 * requests.bufferedBytes, for: "a message") } catch { throw end(error) }
    }

    private func wait(for event: CInt, until deadline: Instant?) -> Wakeup {
        lease?.setWaitingForClient(true)
        defer { lease?.setWaitingForClient(false) }
        let milliseconds = deadline.map { CInt(clamping: max(0, ($0 - .now).nanoseconds / 1_000_000 + 1)) } ?? -1
        return withUnsafeTemporaryAllocation(of: pollfd.self, capacity: 2) { entries in
            entries[0] = pollfd(fd: control.socket.descriptor, events: Int16(event), revents: 0)
            entries[1] = pollfd(fd: control.bell, events: Int16(POLLIN), revents: 0)
            let count = poll(entries.baseAddress, 2, milliseconds)
            if count == 0 { return .timedOut }
            guard count < 0 || entries[1].revents != 0 else { return .received }
            control.silenceBell()
            return .signalled
        }
    }
}
