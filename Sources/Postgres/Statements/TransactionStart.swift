import PatinaAccess
import PatinaCore
import PatinaIO
import PatinaStore

/// A session's wait for a snapshot or a lease.
///
/// A lease can run its first write without waking the session in between. All other writes would wait for those two thread switches.
final class TransactionStart: Sendable {
    typealias Answer = Result<[StatementResult], StoreError>

    private struct State: Sendable {
        var opening: Answer?
        var isAbandoned = false
        var isWriting = false
        var written: Answer?
    }

    private let write: (statements: [Statement], revision: UInt64)?
    private let state = Monitor(State())

    /// - Parameter write: runs only if the transaction starts with this revision of the schema.
    init(write: (statements: [Statement], revision: UInt64)? = nil) { self.write = write }

    /// The result of the write after `wait`; nil if it has not run.
    var written: Answer? { state.withLock { $0.written } }

    /// Returns the result of `opening`, or nil if the transaction has not started by the deadline, which does not limit the write.
    func wait(for handle: any SQLTransaction, opening: [Statement], until deadline: Instant, _ control: SessionControl) -> Answer? {
        handle.run(opening, timeout: nil) { [self] in opened(handle, $0, control) }
        control.onInterruption { handle.interrupt() }
        _ = state.waitWithDeadline { state -> Monitor<State>.Outcome<Void> in state.opening == nil ? .waiting(until: deadline) : .done(()) }
        // The write's functions use the session's state, so the session must not continue beside it.
        return state.wait { state -> Answer?? in
            state.isAbandoned = state.opening == nil
            return state.isWriting ? .none : .some(state.opening)
        }
    }

    private func opened(_ handle: any SQLTransaction, _ answer: Answer, _ control: SessionControl) {
        guard case .success = answer, let write, handle.schema.revision == write.revision else {
            return state.withLockSignalling { $0.opening = answer }
        }
        let isWriting = state.withLock { state in
            (state.opening, state.isWriting) = (answer, !state.isAbandoned)
            return state.isWriting
        }
        guard isWriting else { return }
        handle.run(write.statements, timeout: nil) { [state] result in
            state.withLockSignalling { ($0.written, $0.isWriting) = (result, false) }
        }
        // A cancellation between the two requests has found nothing to interrupt.
        if control.interruption != nil { handle.interrupt() }
    }
}
