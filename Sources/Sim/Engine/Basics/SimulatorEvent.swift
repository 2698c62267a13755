import PatinaHost
import PatinaProtocol
import PatinaSimScenario

/// An entry in the simulator's event queue.
///
/// An event for a process carries the process ID, and is dropped if that process has ended. Every entry is as large as the largest case and
/// many are pending at once, so rare large cases are indirect.
package enum SimulatorEvent {
    /// A host starts its process.
    case hostStarts(Int)
    case timer(host: Int, processID: Int, Timer)
    case datagram(from: Int, to: Int, bytes: [UInt8])
    case message(Message)
    /// Retries a message that could not be sent.
    case messageRetry(Message)
    case sessionItem(SessionArrival)
    /// Retries the unsent items of a session.
    case sessionRetry(session: Int, serial: UInt64, direction: Int, attempt: Int)
    /// One direction of a connection can send its next packet.
    case sendQueueReady(connection: Int, from: Int, ticket: UInt64)
    /// The transport reports `sessionLost` or `peerLost` to a process.
    case transportEvent(host: Int, processID: Int, Event)
    /// The idle timeout of a connection whose peer has crashed.
    case connectionExpires(connection: Int, epoch: UInt64)
    case storeFinishes(host: Int, processID: Int, StoreTask, StoreToken)
    /// A fatal storage error in a write that no caller waits for.
    case storeBreaks(host: Int, processID: Int, reason: String)
    /// A step of background schema work.
    case schemaWork(host: Int, processID: Int)
    /// A step of periodic store maintenance.
    case storeMaintains(host: Int, processID: Int)
    /// A step of clone resolution.
    indirect case resolvesClone(host: Int, processID: Int, CloneResolution)
    /// A WAL checkpoint.
    case checkpoint(host: Int, processID: Int)
    case transactionArrives(source: Int)
    /// The writer commits the waiting transactions.
    case transactionFinishes(host: Int, processID: Int)
    /// A client of a `sql` workload runs its query, and later sends the transaction built from the result.
    indirect case clientReads(PlannedTransaction)
    indirect case clientWrites(PlannedTransaction, QueryAnswer)
    /// The window of an SQL check opens or closes, or time has passed for the checks that can read the clock.
    case rulesAsked(isPeriodic: Bool)
    case faultStarts(occurrence: Int)
    case faultEnds(occurrence: Int)
    /// An `eventually` check begins, or the pending ones are evaluated again.
    case checkBegins(Int)
    case poll
    /// The periodic check of the `always` invariants.
    case invariantCheck
    /// A host that was paused or busy handles the next event in its inbox.
    case hostResumes(Int)
    /// A host updates its subscriptions.
    case subscriptionTurn(host: Int, processID: Int)
    case templateRenders(host: Int, processID: Int, index: Int)
    /// A node receives its periodic health report.
    case reportsHealth(host: Int, processID: Int)
    indirect case controllerWork(host: Int, processID: Int, ControllerWork)
    indirect case enrollment(EnrollmentStep)
    /// The recorder takes a sample for the time series.
    case sample

    /// A reliable message in flight.
    package struct Message {
        package let from: Int
        let fromProcessID: Int
        package let to: Int
        package let connection: Int
        let epoch: UInt64
        package let bytes: [UInt8]
        package var attempt = 0
        /// The receiver's process ID; 0 until the message is sent.
        var toProcessID = 0
    }

    /// An item that arrives on a session.
    package struct SessionArrival {
        package let session: Int
        package let serial: UInt64
        package let direction: Int
        let toProcessID: Int
        package let item: SessionItem
    }
}

/// The end of something that a host's controllers have asked for.
package enum ControllerWork {
    case wake
    case preparation
    /// The agent has opened its listeners, which add their controllers.
    case listeners
    /// The pause between two readings of the schema is over.
    case schemaReading
    case migrationRetry
    case job(HostJob)
}

/// A step of a handshake, an enrollment request or a join. It needs no process, because a joining machine has none yet.
package struct EnrollmentStep {
    package let host: Int
    /// What arrives, for the trace hash.
    let bytes: [UInt8]
    let run: () -> Void
}

extension Timeline {
    func schedule(at time: Instant, on host: Int, bytes: [UInt8] = [], _ step: @escaping () -> Void) {
        heap.push(.enrollment(EnrollmentStep(host: host, bytes: bytes, run: step)), at: max(time, clock.now).nanoseconds)
    }
}

/// One unit of a simulated stream: its opening, data, its end or a reset.
package enum SessionItem {
    case open
    case bytes([UInt8])
    case finish
    case reset

    /// The size on the wire, including frame overhead.
    var wireBytes: Int {
        switch self {
        case .open, .finish, .reset: 40
        case .bytes(let bytes): bytes.count + 40
        }
    }
}
