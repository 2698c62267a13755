import PatinaProtocol
import PatinaStore

/// The I/O that a host asks of its driver, in addition to the effects of its node. The driver performs the outputs in order.
package enum HostOutput {
    /// Pass the input to `Host.handle`, like those from the transport and the store.
    case deliver(NodeInput)
    /// Do the work off the event loop, and then pass its number to `Host.finished`.
    case perform(HostJob)
    /// Call `Host.wake` at this time. It replaces earlier requests, but an early or a stale call is harmless.
    case wake(Instant)
    /// Load the rows that have arrived into whatever serves them, and then pass on `ControllerInput.prepared`.
    case prepare
    /// The driver holds or refuses the clients' transactions as the view says. The controllers' own writes and merges still run.
    case publish(HostView)
    case publishHosts(ServiceHostChanges)
    indirect case migration(Migration)
    /// `Host.describe` has changed, so the health report should be sent now.
    case report
    case log(Level, String, metadata: [String: String])

    package enum Migration {
        /// The result for the store's `MigrationClaim.Broker`.
        case decided(Result<MigrationClaim.Grant, StoreError>, MigrationClaim.Stage)
        /// Send a reliable message to another member.
        case send([UInt8], to: Address)
    }

    package enum Level: Sendable { case info, notice, warning, error }
}

/// Work that may block. Its result stays in the job, where the controller that asked for it finds it.
package struct HostJob: Sendable {
    /// When a write runs.
    package enum Turn: Sendable {
        /// After the transactions that are waiting.
        case ordinary
        /// Before them.
        case urgent
        /// The same, for a write after which `ControllerInput.schemaChanged` must precede its completion.
        case schema
    }

    /// The local versions that a write has made. The driver announces them in the order of all commits.
    package struct Versions: Sendable {
        package var chunks: [Chunk] = []
        package var adoption: AdoptedRows?

        package init() {}
    }

    package enum Work: Sendable {
        /// The closure gets the store on its writer, or the reason why the writer takes no more work.
        case write(Turn, @Sendable (Result<Store, StoreError>) -> Versions)
        /// The closure learns whether the query returns a row.
        case query(Statement, @Sendable (Result<Bool, StoreError>) -> Void)
        case blocking(@Sendable () -> Void)
    }

    package let number: UInt64
    package let work: Work
}
