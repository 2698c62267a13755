import CLinux
import Glibc
import PatinaCore

/// A socket of an event loop that another thread may read for a while. Its owner may take it back at any time, and recalls the loan then.
package protocol Lendable: AnyObject, Sendable {
    /// The descriptor to wait for, which the loop leaves alone from now on; nil when it cannot be had at present.
    func lend(as loan: Loan) -> CInt?
    /// Reads once, and does with the bytes what the loop would. False when the loan is over.
    func read(into buffer: UnsafeMutableRawBufferPointer, as loan: Loan) -> Bool
    /// The loop is to read again. Does nothing when the loan is over already.
    func end(_ loan: Loan)
}

/// What ends the wait of a thread for a socket that it has borrowed.
package final class Loan: Sendable {
    fileprivate let bell: CInt

    /// Nil when there is no descriptor left.
    fileprivate init?() {
        let bell = eventfd(0, CInt(EFD_CLOEXEC | EFD_NONBLOCK))
        guard bell >= 0 else { return nil }
        self.bell = bell
    }

    deinit { close(bell) }

    /// Has the thread give the socket back instead of waiting for it. From any thread; takes no lock.
    package func recall() {
        var one: UInt64 = 1
        _ = write(bell, &one, 8)
    }
}

/// Lets a thread that keeps answering the same client wait for that client's next request itself. The request then needs no hand-over
/// from the event loop, which costs more than a short query does.
///
/// It belongs to the thread that made it. That thread keeps the socket only while it waits or works for this client: it calls
/// `giveBack` before anything else, so that the client never waits for the work of others.
package final class Attendant {
    /// Times in a row that something was sent to one client before its socket is borrowed. With many clients that is rare.
    package static let streak = 4
    /// Reads in a row that bring the thread no work before the socket goes back. Head and body may come apart.
    package static let vainReads = 2
    /// How long the thread looks for the next request before it sleeps: waking it would cost a good part of that.
    private static let spin = Duration.microseconds(60)
    /// Waits that sleep at once after a client was not that fast.
    private static let sleepsAfterMiss = 64
    /// Of one read.
    private static let readBytes = 16 * 1_024

    private static let ofThread: pthread_key_t = {
        var key = pthread_key_t()
        pthread_key_create(&key, nil)
        return key
    }()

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
    /// Takes memory only as far as it is written.
    private let buffer = UnsafeMutableRawBufferPointer.allocate(byteCount: Attendant.readBytes, alignment: 16)

    private init() {}

    deinit { buffer.deallocate() }

    /// Runs `body` with an attendant for the calling thread.
    package static func serving(_ body: (Attendant) -> Void) {
        let attendant = Attendant()
        pthread_setspecific(ofThread, Unmanaged.passUnretained(attendant).toOpaque())
        body(attendant)
        pthread_setspecific(ofThread, nil)
        attendant.giveBack()
    }

    private static var current: Attendant? { pthread_getspecific(ofThread).map { Unmanaged.fromOpaque($0).takeUnretainedValue() } }

    /// The loan by which the calling thread reads a request just now. It looks for work next, so nobody has to be woken for that request.
    package static var reading: Loan? { current.flatMap { $0.isReading ? $0.borrowed?.loan : nil } }

    /// The calling thread sends something to a client. Takes no lock.
    package static func sends(to socket: any Lendable) {
        guard let attendant = current else { return }
        if attendant.latest !== socket { (attendant.latest, attendant.sends) = (socket, 0) }
        attendant.sends += 1
    }

    /// The loan that the thread has, or gets now; nil when it is to wait for work as usual.
    package func loan() -> Loan? {
        if let borrowed { return borrowed.loan }
        guard sends >= Self.streak, !isRetired, let socket = latest else { return nil }
        (sends, reads) = (0, 0)
        guard let loan = Loan(), let descriptor = socket.lend(as: loan) else { return nil }
        borrowed = Borrowed(socket: socket, loan: loan, descriptor: descriptor)
        return loan
    }

    /// Waits for the client and reads once. Gives the socket back instead when the loan is recalled, or at the deadline.
    package func attend(until deadline: Instant? = nil) {
        guard let borrowed, reads < Self.vainReads else { return giveBack() }
        reads += 1
        let milliseconds = deadline.map { CInt(clamping: max(0, ($0 - .now).nanoseconds / 1_000_000)) } ?? -1
        let hasCome = withUnsafeTemporaryAllocation(of: pollfd.self, capacity: 2) { entries in
            entries[0] = pollfd(fd: borrowed.loan.bell, events: Int16(POLLIN), revents: 0)
            // Its number may be another's by now, but then the bell has rung.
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

    /// What was read has become the thread's next job.
    package func foundWork() { reads = 0 }

    /// Lets the loop read again. Not under a lock that a handler of requests takes.
    package func giveBack() {
        guard let borrowed = borrowed.take() else { return }
        sends = 0
        borrowed.socket.end(borrowed.loan)
    }

    /// Gives the socket back and borrows none again: for a thread that may be kept from running for long.
    package func retire() {
        isRetired = true
        giveBack()
    }
}
