import PatinaProtocol
import PatinaStore
import Synchronization

/// Logic that reads records, members and the time, and then writes, requests, schedules or reports. It does all of that through its
/// context, so it runs unchanged in the agent and in the simulator.
package protocol Controller: AnyObject {
    func handle(_ input: ControllerInput, in context: any ControllerContext)

    /// The controller's health problems.
    func symptoms(in context: any ControllerContext) -> [Symptom]
}

extension Controller {
    package func symptoms(in context: any ControllerContext) -> [Symptom] { [] }
}

/// Every controller gets every input, except for `timer`.
package enum ControllerInput {
    /// The first input.
    case started
    /// Something may have changed that has no input of its own, such as the cluster records. It also follows `started`.
    case review
    /// The time of `ControllerContext.wake` has come.
    case timer
    /// The protocol's view of the members has changed.
    case membersChanged(MemberChanges)
    case notified(NodeNotification)
    /// The node is about to merge a version that was written this long ago, which is at least a second.
    case mergesLate(Duration)
    /// The store has failed to merge versions.
    case mergeFailed
    /// The database could not be written, for this reason.
    case writeFailed(String)
    /// The `CheckEvidence` of these members has changed; nil if it may be any.
    case evidenceChanged([ActorID]?)
    /// The service registry reports on this host's checks.
    case ownChecks(OwnChecks)
    /// `ControllerContext.view` has changed. It is published afterwards.
    case viewChanged
    case schemaChanged(SchemaSummary)
    /// An open transaction needs the migration lease. The reply is `HostOutput.Migration.decided`.
    indirect case migrationClaimed(MigrationClaim)
    /// That transaction has committed or rolled back, and this is the node's last version.
    case migrationEnded(version: UInt64)
    /// A reload has applied the schema files.
    case schemaFilesApplied
    /// The reply to `HostOutput.prepare`.
    case prepared
    /// The names in the bootstrap list have resolved to this host alone.
    case foundToBeFirst
    /// The node was replaced. All members are reported as forgotten next.
    case nodeReplaced(newNetwork: UInt16?)
}

/// What a controller can read and do.
package protocol ControllerContext: AnyObject {
    var now: Instant { get }
    /// Milliseconds since 1970.
    var wall: Int64 { get }
    var settings: HostSettings { get }
    var node: Node { get }
    /// When the last message from any peer arrived.
    var heardAt: Instant? { get }
    /// The records of one of `Host.recordKinds`, as of a whole commit.
    func records(of kind: ClusterRecord.Kind) -> [ClusterRecord]

    var view: HostView { get }
    /// The bootstrap list names other hosts, or the previous run knew other members.
    var expectsOthers: Bool { get }
    /// Tables of a shared schema are still missing.
    var awaitsSchema: Bool { get }
    var isSchemaShared: Bool { get }
    /// The source of `HostView.removal`.
    var ownRemoval: String? { get }
    var knownHosts: KnownHosts { get }
    /// One record for each member, with its fate, ordered by actor ID. It is made on demand, because it takes O(members).
    func hostStates() -> [HostReport]

    func emit(_ output: HostOutput)
    /// Passes an input to all controllers before it returns.
    func announce(_ input: ControllerInput)
    /// Asks for `ControllerInput.timer`. Of several requests, the earliest counts.
    func wake(_ controller: any Controller, at instant: Instant)
    func perform(_ work: HostJob.Work, then completion: @escaping () -> Void)
}

/// Carries the result of a job from the thread that ran it.
private final class JobResult<Value: Sendable>: Sendable {
    private let value = Mutex<Value?>(nil)

    func set(_ new: Value) { value.withLock { $0 = new } }
    func pass(to body: (Value) -> Void) { if let value = value.withLock({ $0 }) { body(value) } }
}

/// A completion gets the context again, so that it need not keep it alive.
extension ControllerContext {
    var isAlone: Bool { node.status.aliveMembers <= 1 }

    func log(_ level: HostOutput.Level, _ text: String, _ metadata: [String: String] = [:]) { emit(.log(level, text, metadata: metadata)) }

    func write<Value: Sendable>(
        _ turn: HostJob.Turn, _ body: @escaping @Sendable (Store, inout HostJob.Versions) throws(StoreError) -> Value,
        then completion: @escaping (Result<Value, StoreError>, any ControllerContext) -> Void = { _, _ in }
    ) {
        let result = JobResult<Result<Value, StoreError>>()
        let work = HostJob.Work.write(turn) { store in
            var versions = HostJob.Versions()
            result.set(Result { () throws(StoreError) in try body(try store.get(), &versions) })
            return versions
        }
        perform(work) { [unowned self] in result.pass { completion($0, self) } }
    }

    func hasRows(_ query: Statement, then completion: @escaping (Result<Bool, StoreError>, any ControllerContext) -> Void) {
        let result = JobResult<Result<Bool, StoreError>>()
        perform(.query(query) { result.set($0) }) { [unowned self] in result.pass { completion($0, self) } }
    }

    func runBlocking<Value: Sendable>(
        _ body: @escaping @Sendable () -> Value, then completion: @escaping (Value, any ControllerContext) -> Void
    ) {
        let result = JobResult<Value>()
        perform(.blocking { result.set(body()) }) { [unowned self] in result.pass { completion($0, self) } }
    }
}
