import PatinaAgent
import PatinaIO
import PatinaProtocol
import PatinaSim

/// Injects the planned process, disk and clock faults of a live run at their scheduled times. The `Relay` injects network faults.
struct FaultDriver: Sendable {
    let plan: LivePlan
    let fleet: AgentFleet
    let files: AgentFiles
    let addresses: LoopbackPlan
    let clocks: AgentClocks

    struct Result: Sendable {
        /// The largest delay in injecting a fault.
        var lateness = Duration.zero
        /// Why a firing had no effect, by its index in the fault plan.
        var failures: [Int: String] = [:]
        /// When each firing's first step began, and when its last one was done.
        var began: [Int: Instant] = [:]
        var ended: [Int: Instant] = [:]
        /// The nodes on which each crash, `foreign-write`, `bit-flip` or `connection-reset` has succeeded.
        var changedNodes: [Int: [Int]] = [:]
        /// The nodes that have not been asked to reload their new schema files yet, and whether they may then destroy data.
        fileprivate var dueReloads: [Int: Bool] = [:]
    }

    /// Runs until the last fault, or until the task is cancelled.
    func run(zero: Instant) async throws -> Result {
        var result = Result()
        for firing in plan.processes.filter({ !$0.isEnd }).compactMap(\.firing) {
            result.failures[firing] = "the run ended before it could be injected"
        }
        for step in plan.processes {
            let due = zero + (step.at - .zero)
            do { try await Monotonic.sleep(until: due) } catch { break }
            let began = Monotonic.now
            result.lateness = max(result.lateness, began - due)
            let failure = try await perform(step, &result)
            guard let firing = step.firing else { continue }
            if step.isEnd {
                result.ended[firing] = Monotonic.now
            } else {
                (result.began[firing], result.failures[firing]) = (began, failure)
            }
        }
        return result
    }

    /// Kills a process, changes its files, and starts a new process.
    private func restart(_ node: Int, _ change: () throws(LiveError) -> Void) async throws {
        await fleet.kill(node)
        try change()
        try await fleet.revive(node)
    }

    /// Returns why the step had no effect, if that is known.
    private func perform(_ step: ProcessStep, _ result: inout Result) async throws -> String? {
        switch step.kind {
        case .kill(let nodes):
            for node in nodes where await fleet.kill(node) {
                if let firing = step.firing, plan.faults.occurrences[firing].action is CrashAction {
                    result.changedNodes[firing, default: []].append(node)
                }
            }
        case .revive(let nodes):
            for node in nodes {
                result.dueReloads[node] = nil
                try await fleet.revive(node)
            }
        case .leave(let nodes): for node in nodes { await fleet.leave(node) }
        case .pause(let nodes):
            let isPermanent = step.firing.flatMap { plan.faults.occurrences[$0].end } == nil
            for node in nodes { await fleet.pause(node, isPermanent: isPermanent) }
        case .resume(let nodes):
            for node in nodes {
                try await fleet.resume(node)
                await reloadIfDue(node, &result)
            }
        case .wipe(let nodes):
            for node in nodes {
                await fleet.kill(node)
                files.disk.wipe(node)
            }
        case .formCluster(let nodes):
            for node in nodes {
                await fleet.kill(node)
                files.disk.erase(node)
                let peers = nodes.filter { $0 != node }.map { addresses.advertised($0).description }
                try files.writeConfiguration(of: node, plan, addresses) { $0.bootstrap = peers }
            }
        case .mergeCluster(let nodes):
            for node in nodes {
                try await restart(node) { () throws(LiveError) in
                    try files.writeConfiguration(of: node, plan, addresses) { $0.bootstrap = nil }
                }
            }
        case .clone(let nodes, let source):
            for node in nodes { await fleet.kill(node) }
            guard Files.exists(files.database(source)) else { return "its source, node:\(source), had no database" }
            for node in nodes {
                try await fleet.whileStopped(source) { [disk = files.disk] () throws(LiveError) in try disk.clone(source, onto: node) }
            }
        case .foreignWrite(let action):
            guard let table = plan.scenario.writtenTables.first else { return "no workload writes to a table" }
            var random = Random(seed: plan.seed).fork("rows \(step.at)")
            let changed = action.nodes.filter { files.disk.write(action, to: table, at: $0, using: &random) }
            if changed.isEmpty { return "it could change no row of \(table.name)" }
            if let firing = step.firing { result.changedNodes[firing] = changed }
        case .slowDown(let nodes, let time): for node in nodes { await fleet.slowDown(node, by: time) }
        case .speedUp(let nodes, let time): for node in nodes { await fleet.speedUp(node, by: time) }
        case .reset(let nodes):
            let reset = await withTaskGroup(of: Int?.self) { group in
                // Skip agents that are paused or down, because they would not respond.
                for node in nodes where await fleet.responsive.contains(node) {
                    group.addTask { (try? await AdminClient(path: files.adminSocket(node)).send(.reconnect)) == nil ? nil : node }
                }
                return await group.reduce(into: [Int]()) { if let node = $1 { $0.append(node) } }
            }
            if let firing = step.firing { result.changedNodes[firing] = reset }
        case .keepCopy(let nodes, let mark):
            for node in nodes {
                try await fleet.whileStopped(node) { [disk = files.disk] () throws(LiveError) in try disk.keep(node, mark: mark) }
            }
        case .restoreCopy(let nodes, let mark, let reservation):
            for node in nodes {
                await fleet.kill(node)
                try files.disk.restore(node, mark: mark, reservation)
            }
        case .damage(let nodes, let file, let bits):
            for node in nodes {
                await fleet.noteDamage(node)
                var random = Random(seed: plan.seed).fork("bits \(step.at)", UInt64(node))
                if try files.disk.flip(node, file, bits: bits, using: &random), let firing = step.firing {
                    result.changedNodes[firing, default: []].append(node)
                }
                try await fleet.revive(node)
            }
        case .expireCertificates(let nodes):
            for node in nodes { try await restart(node) { () throws(LiveError) in try files.certificates.expire(node) } }
        case .renewCertificates(let nodes):
            for node in nodes { try await restart(node) { () throws(LiveError) in try files.certificates.renew(node) } }
        case .stepClock(let steps): for (node, nanoseconds) in steps { clocks.step(node, by: nanoseconds) }
        case .driftClock(let nodes, let partsPerMillion): for node in nodes { clocks.drift(node, by: partsPerMillion) }
        case .endDrift(let nodes, let partsPerMillion): for node in nodes { clocks.endDrift(node, of: partsPerMillion) }
        case .changeSchema(let nodes, let schema, let allowDestructive):
            for node in nodes {
                try files.writeSchema(plan.files(of: schema), of: node)
                try files.writeConfiguration(of: node, plan, addresses) { $0.allowsDestructiveSchema = allowDestructive }
                result.dueReloads[node] = allowDestructive
                await reloadIfDue(node, &result)
            }
        }
        return nil
    }

    /// A paused agent is asked when it resumes. One that is down reads the files when it starts.
    private func reloadIfDue(_ node: Int, _ result: inout Result) async {
        guard await fleet.responsive.contains(node), let allowDestructive = result.dueReloads.removeValue(forKey: node) else { return }
        do throws(AdminClient.Failure) {
            _ = try await AdminClient(path: files.adminSocket(node)).send(.reload(allowDestructive: allowDestructive))
        } catch {
            // An agent that was killed meanwhile reads the files when it restarts.
            if case .refused(let reason) = error { await fleet.note("node:\(node) rejected its new schema files: \(reason)") }
        }
    }
}
