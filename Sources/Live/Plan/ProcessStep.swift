import PatinaProtocol
import PatinaSim
import PatinaStore

/// A scheduled action on agent processes or their files, which implements part of a fault in a live run.
struct ProcessStep: Sendable {
    enum Kind: Sendable {
        /// SIGKILL. The process is started again when every fault that holds it down has ended.
        case kill([Int])
        case revive([Int])
        /// SIGTERM: the agent leaves gracefully and exits.
        case leave([Int])
        /// SIGSTOP and SIGCONT.
        case pause([Int])
        case resume([Int])
        /// Alternates between SIGSTOP for this long and a millisecond of running.
        case slowDown([Int], Duration)
        case speedUp([Int], Duration)
        /// Agents are asked to close their connections.
        case reset([Int])
        /// SIGKILL, and the database is deleted.
        case wipe([Int])
        /// As `wipe`, and the agents' bootstrap lists name only each other.
        case formCluster([Int])
        /// Restarts agents with their original bootstrap lists.
        case mergeCluster([Int])
        /// SIGKILL, and the database is replaced with a copy of another agent's.
        case clone([Int], of: Int)
        case foreignWrite(ForeignWriteAction)
        /// Backs up the database files for a later restore.
        case keepCopy([Int], mark: UInt64)
        /// SIGKILL, and the backup with this mark is restored.
        case restoreCopy([Int], mark: UInt64, DiskFault.Reservation)
        /// Flips bits in a file of stopped agents, and restarts them.
        case damage([Int], DiskFault.File, bits: Int)
        /// SIGKILL, and the next process presents expired certificates, or valid ones again.
        case expireCertificates([Int])
        case renewCertificates([Int])
        /// Steps wall clocks by this many nanoseconds.
        case stepClock([(node: Int, nanoseconds: Int64)])
        /// Wall clocks gain this many microseconds per second from now on.
        case driftClock([Int], partsPerMillion: Int)
        /// Ends the drift and removes the accumulated offset.
        case endDrift([Int], partsPerMillion: Int)
        /// New schema files, and a reload.
        case changeSchema([Int], [SchemaFile], allowDestructive: Bool)
    }

    /// The time of the step, relative to the start of the run.
    let at: Instant
    let kind: Kind
    /// The index of the occurrence in the fault plan, unless the step belongs to a workload.
    var firing: Int?
    var isEnd = false

    /// The steps of all faults of processes, files and clocks, and the schema changes of workloads, in time order.
    ///
    /// - Throws: `LiveError` for an unsupported fault, which `FaultKind.engines` should have excluded.
    static func all(of plan: FaultPlan, _ workload: [LivePlan.DueTransaction], _ scenario: Scenario) throws(LiveError) -> [ProcessStep] {
        var steps = workload.compactMap { due in
            due.transaction.schema.map {
                ProcessStep(at: due.at, kind: .changeSchema($0.nodes, $0.change.files, allowDestructive: $0.change.allowDestructive))
            }
        }
        for (firing, occurrence) in plan.occurrences.enumerated() {
            let (begin, end) = try kinds(of: occurrence, scenario)
            if let begin { steps.append(ProcessStep(at: occurrence.start, kind: begin, firing: firing)) }
            if let end, let time = occurrence.end { steps.append(ProcessStep(at: time, kind: end, firing: firing, isEnd: true)) }
        }
        return steps.enumerated().sorted { ($0.element.at, $0.offset) < ($1.element.at, $1.offset) }.map(\.element)
    }

    private static func kinds(of occurrence: FaultPlan.Occurrence, _ scenario: Scenario) throws(LiveError) -> (Kind?, Kind?) {
        switch occurrence.action {
        case _ where NetworkTimeline.covers(occurrence) || CommandStep.covers(occurrence): return (nil, nil)
        case let action as CrashAction: return (.kill(action.nodes), .revive(action.nodes))
        case let action as LeaveAction: return (.leave(action.nodes), nil)
        case let action as PauseAction: return (.pause(action.nodes), .resume(action.nodes))
        case let action as SlowAction:
            return (.slowDown(action.nodes, action.eventCost), .speedUp(action.nodes, action.eventCost))
        case let action as ResetAction: return (.reset(action.nodes), nil)
        case let action as CertificateAction: return (.expireCertificates(action.nodes), .renewCertificates(action.nodes))
        case let action as BackupAction: return (.keepCopy(action.nodes, mark: action.mark), nil)
        case let action as ForeignWriteAction: return (.foreignWrite(action), nil)
        case let action as SecondClusterAction: return (nil, .mergeCluster(action.nodes))
        case let action as UpgradeAction:
            if action.wire == .own { return (nil, nil) }
            throw LiveError(
                "\(scenario.file): live runs cannot inject rolling-upgrade (fault \"\(scenario.faults[occurrence.fault].id)\") to "
                    + "\"\(action.wire.rawValue)\": an executable has one wire version; use wire = \"\(WireVersion.own.rawValue)\"")
        case let action as DiskAction:
            switch action.fault {
            case .wipe where scenario.faults[occurrence.fault].kind == "reused-address":
                return (.formCluster(action.nodes), .revive(action.nodes))
            case .clone(let source): return (.clone(action.nodes, of: source), .revive(action.nodes))
            case .wipe: return (.wipe(action.nodes), .revive(action.nodes))
            case .restoreBackup(let reservation):
                return (.restoreCopy(action.nodes, mark: action.mark, reservation), .revive(action.nodes))
            case .bitFlip(let file, let bits): return (.kill(action.nodes), .damage(action.nodes, file, bits: bits))
            case .powerLoss, .tornWrite, .errors, .full, .slow: throw unknown(occurrence, scenario)
            }
        case let action as SchemaAction:
            return (.changeSchema(action.nodes, action.change.files, allowDestructive: action.change.allowDestructive), nil)
        case let action as ClockAction:
            let steps = action.steps.map { (node: $0.node, nanoseconds: $0.by.nanoseconds) }
            return (.stepClock(steps), action.isReverted ? .stepClock(steps.map { (node: $0.node, nanoseconds: -$0.nanoseconds) }) : nil)
        case let action as DriftAction:
            return (
                .driftClock(action.nodes, partsPerMillion: action.partsPerMillion),
                .endDrift(action.nodes, partsPerMillion: action.partsPerMillion)
            )
        default: throw unknown(occurrence, scenario)
        }
    }

    private static func unknown(_ occurrence: FaultPlan.Occurrence, _ scenario: Scenario) -> LiveError {
        LiveError("\(scenario.file): live runs do not support the fault \"\(scenario.faults[occurrence.fault].id)\"")
    }
}
