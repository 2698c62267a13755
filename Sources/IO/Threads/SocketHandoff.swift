import CLinux
import Glibc
import PatinaCore

/// A socket of an event loop that another thread may read temporarily. The owner may recall the loan at any time.
package protocol Lendable: AnyObject, Sendable {
    /// Returns the descriptor to poll, which the loop stops reading; nil if the socket cannot be lent now.
    func lend(as loan: Loan) -> CInt?
    /// Reads once and processes the bytes as the loop would. Returns false if the loan has ended.
    func read(into buffer: UnsafeMutableRawBufferPointer, as loan: Loan) -> Bool
    /// Returns the socket to the loop. Does nothing if the loan has already ended.
    func end(_ loan: Loan)
}

/// One loan of a socket to a thread. Its eventfd interrupts that thread's wait when the loan is recalled.
package final class Loan: Sendable {
    fileprivate let bell: CInt

    /// Nil if no file descriptor is left.
    fileprivate init?() {
        let bell = eventfd(0, CInt(EFD_CLOEXEC | EFD_NONBLOCK))
        guard bell >= 0 else { return nil }
        self.bell = bell
    }

    deinit { close(bell) }

    /// Makes the borrowing thread return the socket. Callable from any thread, and lock-free.
    package func recall() {
        var one: UInt64 = 1
        _ = write(bell, &one, 8)
    }
}

/// Lets a worker thread that keeps responding to one client read that client's next request itself. This avoids the handoff from the event
/// loop, which costs more than a short query.
///
/// An instance is confined to the thread that created it. The thread keeps the socket only while it waits or works for this client. It
/// calls `giveBack` before any other work, so that the client never waits behind other clients.
package final class SocketHandoff {
    /// Consecutive sends to one client before its socket is borrowed. With many clients this is rarely reached.
    package static let streak = 4
    /// Consecutive reads that produce no work before the socket is returned. Headers and body may arrive separately.
    package static let maximumIdleReads = 2
    /// How long the thread spins for the next request before it sleeps. A wakeup would cost a large part of this.
    private static let spin = Duration.microseconds(60)
    /// How many waits skip spinning after a spin found nothing.
    private static let sleepsAfterMiss = 64
    /// The size of the read buffer.
    private static let readBytes = 16 * 1_024

    private static let ofThread: pthread_key_t = makeThreadKey { pthread_key_create($0, nil) }

    private struct Borrowed {
        let socket: any Lendable
        let loan: Loan
        let descriptor: CInt
    }

    @exclusivity(unchecked) private var borrowed: Borrowed?
    @exclusivity(unchecked) private var latest: (any Lendable)?
    @exclusivity(unchecked) private var sends = 0
    @exclusivity(unchecked) private var reads = 0
    @exclusivity(unchecked) private var sleeps = 0
    @exclusivity(unchecked) private var isReading = false
    @exclusivity(unchecked) private var isRetired = false
    /// The receive buffer. Its pages become resident only when they are written.
    private let buffer = UnsafeMutableRawBufferPointer.allocate(byteCount: SocketHandoff.readBytes, alignment: 16)

    private init() {}

    deinit { buffer.deallocate() }

    /// Runs `body` with an instance for the calling thread.
    package static func serving(_ body: (SocketHandoff) -> Void) {
        let handoff = SocketHandoff()
        pthread_setspecific(ofThread, Unmanaged.passUnretained(handoff).toOpaque())
        body(handoff)
        pthread_setspecific(ofThread, nil)
        handoff.giveBack()
    }

    private static var current: SocketHandoff? { pthread_getspecific(ofThread).map { Unmanaged.fromOpaque($0).takeUnretainedValue() } }

    /// The loan under which the calling thread is reading a request. That thread checks for work next, so no other has to be woken.
    package static var reading: Loan? { current.flatMap { $0.isReading ? $0.borrowed?.loan : nil } }

    /// Records that the calling thread sends to a client. Lock-free.
    package static func sends(to socket: any Lendable) {
        guard let handoff = current else { return }
        if handoff.latest !== socket { (handoff.latest, handoff.sends) = (socket, 0) }
        handoff.sends += 1
    }

    /// Returns the thread's current loan or takes a new one; nil if the thread should wait for work as usual.
    package func loan() -> Loan? {
        if let borrowed { return borrowed.loan }
        guard sends >= Self.streak, !isRetired, let socket = latest else { return nil }
        (sends, reads) = (0, 0)
        guard let loan = Loan(), let descriptor = socket.lend(as: loan) else { return nil }
        borrowed = Borrowed(socket: socket, loan: loan, descriptor: descriptor)
        return loan
    }

    /// Waits for the client and reads once. Returns the socket instead if the loan is recalled or the deadline passes.
    package func waitAndRead(until deadline: Instant? = nil) {
        guard let borrowed, reads < Self.maximumIdleReads else { return giveBack() }
        reads += 1
        let milliseconds = deadline.map { CInt(clamping: max(0, ($0 - .now).nanoseconds / 1_000_000)) } ?? -1
        let hasCome = withUnsafeTemporaryAllocation(of: pollfd.self, capacity: 2) { entries in
            entries[0] = pollfd(fd: borrowed.loan.bell, events: Int16(POLLIN), revents: 0)
            // The descriptor may have been closed and reused, but then the loan has been recalled.
            entries[1] = pollfd(fd: borrowed.descriptor, events: Int16(POLLIN), revents: 0)
            return (comesSoon(entries) || poll(entries.baseAddress, 2, milliseconds) > 0) && entries[0].revents == 0
        }
        guard hasCome else { return giveBack() }
        isReading = true
        let goesOn = borrowed.socket.read(into: buffer, as: borrowed.loan)
        isReading = false
        if !goesOn { giveBack() }
    }

    private func comesSoon(_ entries: UnsafeMutableBufferPointer<pollfd>) -> Bool {
        guard sleeps == 0 else {
            sleeps -= 1
            return false
        }
        let end = Instant.now + Self.spin
        repeat {
            if poll(entries.baseAddress, nfds_t(entries.count), 0) > 0 { return true }
        } while Instant.now < end
        sleeps = Self.sleepsAfterMiss
        return false
    }

    /// Records that the last read produced the thread's next job.
    package func foundWork() { reads = 0 }

    /// Returns the socket to the loop. Must not be called under a lock that a request handler takes.
    package func giveBack() {
        guard let borrowed = borrowed.take() else { return }
        sends = 0
        borrowed.socket.end(borrowed.loan)
    }

    /// Returns the socket and never borrows again. For a thread that may be descheduled for a long time.
    package func retire() {
        isRetired = true
        giveBack()
    }
}
