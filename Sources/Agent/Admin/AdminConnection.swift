import Glibc
import PatinaIO
import PatinaProtocol
import Synchronization

/// Sends and receives frames on one admin socket connection. Calls block: each connection has its own thread, so that load elsewhere in the
/// agent cannot delay an operator's command.
final class AdminConnection: Sendable {
    /// The connection failed or timed out.
    struct Broken: Error, Hashable, Sendable, CustomStringConvertible {
        let description: String
    }

    private let descriptor: CInt
    private let isOpen = Atomic(true)
    private let decoder = Mutex(AdminFrame.Decoder())

    /// - Parameter descriptor: a connected, blocking socket, which this object closes.
    init(_ descriptor: CInt) { self.descriptor = descriptor }

    deinit {
        if isOpen.load(ordering: .relaxed) { close(descriptor) }
    }

    /// Closes the connection by turning its descriptor into a duplicate of `other`, and hands that descriptor to the caller. No other
    /// thread can take the slot in between.
    func exchange(for other: CInt) -> CInt {
        precondition(isOpen.exchange(false, ordering: .relaxed), "a connection ends once")
        dup2(other, descriptor)
        _ = fcntl(descriptor, F_SETFD, FD_CLOEXEC)
        return descriptor
    }

    /// Leaves the descriptor open, so that the other end notices the exit of this process.
    func keepUntilExit() { isOpen.store(false, ordering: .relaxed) }

    /// Shuts the connection down from any thread, which wakes a blocked reader or writer.
    func interrupt() { shutdown(descriptor, CInt(SHUT_RDWR)) }

    /// Sends `content` as one frame, and waits until the system has taken all of it.
    func send(_ content: [UInt8]) throws { try write(AdminFrame.encode(content)) }

    /// Sends a command. If the agent has rejected and closed the connection, this throws the reason that it sent first.
    func ask(_ command: AdminCommand) throws {
        let frame = try AdminFrame.encode(command.json)
        do throws(Broken) {
            try write(frame)
        } catch {
            guard let answer = try? receive(), case .failure(let reason, _)? = try? AdminResponse(json: answer) else { throw error }
            throw AdminClient.Failure.refused(reason)
        }
    }

    func write(_ bytes: [UInt8]) throws(Broken) {
        var sent = 0
        while sent < bytes.count {
            let count = bytes[sent...].withUnsafeBytes { Glibc.send(descriptor, $0.baseAddress, $0.count, CInt(MSG_NOSIGNAL)) }
            guard count >= 0 || errno == EINTR else { throw Broken(description: SystemError("send").reason) }
            sent += max(0, count)
        }
    }

    /// Whether part of a frame has been received.
    var isWithinFrame: Bool { decoder.withLock { $0.pending > 0 } }

    /// Waits for the next frame's content; nil when the other end has closed the connection.
    ///
    /// - Parameter deadline: when to give up; nil: never.
    /// - Throws: `AdminFrame.TooLong`, `Broken`.
    func receive(until deadline: Instant? = nil) throws -> [UInt8]? {
        var buffer = [UInt8](repeating: 0, count: 1 << 16)
        while true {
            if let frame = try decoder.withLock({ (decoder) throws(AdminFrame.TooLong) in try decoder.next() }) { return frame }
            if let deadline {
                let left = deadline - .now
                guard left > .zero else { throw Broken(description: "timed out") }
                Sockets.setTimeout(descriptor, left)
            }
            let count = recv(descriptor, &buffer, buffer.count, 0)
            switch count {
            case 0: return nil
            case ..<0:
                guard errno == EINTR || errno == EAGAIN else { throw Broken(description: SystemError("recv").reason) }
            default: decoder.withLock { $0.append(buffer[..<count]) }
            }
        }
    }
}
