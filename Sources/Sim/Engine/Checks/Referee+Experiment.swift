import PatinaProtocol
import PatinaSimMeasures
import PatinaSimScenario
import PatinaStore

/// Decides whether the faults and migrations of a scenario have happened as it describes them.
extension Referee {
    /// For this long after a migration has reached a node, the node may still accept the writes that it breaks.
    private static let migrationDelay = Duration.seconds(1)

    private var accounts: [FaultSummary] { faults.accounts(of: scenario, marks: marks) }

    package var faultOutcomes: [SimulationReport.FaultOutcome] {
        accounts.enumerated().map { index, account in
            var outcome = SimulationReport.FaultOutcome(
                id: account.id, kind: account.kind, strikes: account.firings, nodes: account.nodes, lasted: account.lasted,
                shortfall: shortfall(ofFault: index, account))
            (outcome.cuts, outcome.datagrams) = (account.cuts, account.datagrams)
            outcome.hadEffect = account.hadEffect == true && !account.isIdle || status(ofMigration: index) == .done
            return outcome
        }
    }

    private func status(ofMigration fault: Int) -> MigrationLog.Status? {
        scenario.faults[fault].script == nil ? nil : migrations.status(ofFault: fault, in: scenario, faults)
    }

    private func shortfall(ofFault fault: Int, _ account: FaultSummary) -> String? {
        switch status(ofMigration: fault) {
        case .missed(let reason), .failed(let reason): reason
        case .done: account.hadEffect == false ? "it had already run" : account.shortfall
        case nil: account.hadEffect == false ? refusals[fault] ?? account.shortfall : account.shortfall
        }
    }

    /// True if a client or an operator has written rows.
    package var hasWrites: Bool {
        workloads.hasChanges || !scenario.initialRows.isEmpty || !scenario.migratedTables.isEmpty
            || faults.occurrences.contains { $0.action.isWrite }
    }

    /// Keeps the implicit checks from passing an application in place of the scenario's own, which come first in `results`.
    ///
    /// - Parameter isSupported: whether the engine can evaluate the check at all.
    package func requireOwnChecks(in results: inout [SimulationReport.CheckResult], isSupported: (Check) -> Bool = { _ in true }) {
        guard scenario.testsApplication else { return }
        let isNoneEvaluated = scenario.rules.isEmpty && !results.prefix(scenario.checks.count).contains(where: \.isJudged)
        for (index, check) in scenario.checks.enumerated() where isNoneEvaluated || check.setsBound && isSupported(check) {
            results[index].isRequired = true
        }
    }

    /// The implicit checks of the faults. They appear only if something is amiss.
    package var faultChecks: [SimulationReport.CheckResult] {
        let accounts = accounts
        let own = scenario.faults.indices.filter { !scenario.faults[$0].isAddedBySwarm }
        // Later migrations may need the one that did not run, so their errors prove nothing.
        let firstSkipped = scenario.faults.indices.filter { index in
            guard scenario.faults[index].script != nil, accounts[index].hadEffect == false else { return false }
            switch status(ofMigration: index) {
            case .done, .failed: return false
            case .missed, nil: return true
            }
        }.map(start).min()
        let errors = own.compactMap { index -> (fault: Int, text: String)? in
            guard case .failed(let reason) = status(ofMigration: index), firstSkipped.map({ $0 > start(ofFault: index) }) ?? true else {
                return nil
            }
            return (index, "in the fault \(accounts[index].id), \(reason)")
        }
        let failed = SimulationReport.CheckResult(
            name: SimulationReport.migrationsCheck, valid: false, detail: errors.map(\.text).joined(separator: "; "))
        let rest = scenario.faults.indices.filter { index in !errors.contains { $0.fault == index } }
        let idle = scenario.testsApplication ? [] : idleFaults(of: rest, accounts)
        return (errors.isEmpty ? [] : [failed]) + idle + missingExperiment(of: rest.filter(own.contains).filter(isRequired), accounts)
    }

    /// Whether a run has no verdict unless the fault happens. Random migrations may keep any other one from running.
    private func isRequired(fault: Int) -> Bool {
        scenario.testsApplication || scenario.faults[fault].script != nil && !scenario.hasRandomMigrations
    }

    private func idleFaults(of faults: [Int], _ accounts: [FaultSummary]) -> [SimulationReport.CheckResult] {
        let idle = faults.filter { accounts[$0].isIdle && status(ofMigration: $0) != .done }.map {
            "\(accounts[$0].id) had no effect: \(shortfall(ofFault: $0, accounts[$0]) ?? "")"
        }
        return idle.isEmpty ? [] : [.init(name: SimulationReport.idleFaultsCheck, valid: false, detail: idle.joined(separator: "; "))]
    }

    private func missingExperiment(of faults: [Int], _ accounts: [FaultSummary]) -> [SimulationReport.CheckResult] {
        let warmup = Quantity.print(scenario.warmup)
        var (causes, remedies): ([String], [String]) = ([], [])
        func lacks(_ cause: String, _ remedy: String) {
            causes.append(cause)
            if !remedies.contains(remedy) { remedies.append(remedy) }
        }
        for index in faults {
            let (fault, account) = (scenario.faults[index], accounts[index])
            let reason = shortfall(ofFault: index, account) ?? "it did not fire in this run"
            if let script = fault.script {
                if status(ofMigration: index) != .done {
                    let nodes = account.hadEffect == true ? " on all of its nodes" : ""
                    lacks("the migration \(fault.id) did not run\(nodes): \(reason)", "run it at a time and on a node that can accept it")
                } else if scenario.testsApplication, account.hadEffect != false,
                    let table = tableWithoutRows(of: script, at: start(ofFault: index))
                {
                    let remedy = "run it later (the warmup ends at \(warmup)), or give the workloads from = \"\(fault.id).start + 1s\""
                    lacks("the migration \(fault.id) ran before \(table) was written", remedy)
                }
            } else if account.isIdle || account.firings == 0 {
                lacks("\(fault.id) had no effect: \(reason)", "correct the fault's time or nodes")
            } else if FaultKind.named(fault.kind)?.lasts == true, !overlapsWrite(fault: index) {
                let remedy = "let the fault overlap a workload, which by default runs from warmup (\(warmup)) to heal"
                lacks("nothing was written during \(fault.id) by the application's main workloads", remedy)
            }
            guard scenario.testsApplication else { continue }
            let times = reach(ofFault: index).map { (node: $0.node, time: $0.time + Self.migrationDelay) }
            for (label, message) in workloads.onlyRejected(after: times) {
                let remedy = "make the workload fit the new schema, or end it with to = \"\(fault.id).start\""
                lacks("\(label) was rejected after the migration \(fault.id), and never succeeded again (\(message))", remedy)
            }
        }
        guard !causes.isEmpty else { return [] }
        return [.missing(SimulationReport.idleFaultsCheck, causes.joined(separator: "; "), remedy: remedies.joined(separator: ", and "))]
    }

    /// The nodes on which a fault has changed the schema in a way that may break a workload, and when.
    private func reach(ofFault fault: Int) -> [(node: Int, time: Instant)] {
        guard let firing = faults.occurrences.last(where: { $0.fault == fault }), let action = firing.action as? SchemaAction else {
            return migrations.reach(ofFault: fault, among: scenario.topology.nodes, faults)
        }
        return action.change.allowDestructive ? action.nodes.map { (node: $0, time: firing.start) } : []
    }

    private func start(ofFault fault: Int) -> Instant { faults.occurrences.last { $0.fault == fault }?.start ?? .zero }

    /// A table that a migration has met before the rows that the scenario gives it. Rows of the set-up do not stand in for a workload's.
    private func tableWithoutRows(of migration: SchemaFile, at time: Instant) -> String? {
        let tables = scenario.initialTables(usedBy: migration)
        if time <= .zero + scenario.warmup / 2, let rows = scenario.initialRows.first(where: { tables.contains($0.table) }) {
            return rows.table
        }
        let written = tables.map { (table: $0, writers: scenario.earlyWriters(of: $0)) }.filter { !$0.writers.isEmpty }
        if let waiting = written.first(where: { !workloads.hasAttempt(of: $0.writers) { $0 < time } }) { return waiting.table }
        // One change is enough, because the first writes of a table may all be rejected for lack of the rows that they refer to.
        return workloads.hasChange(of: written.flatMap(\.writers), before: time) ? nil : written.first?.table
    }

    /// A write also lasts while it replicates, which begins again if a fault replaces a disk.
    private func overlapsWrite(fault: Int) -> Bool {
        // The health of services changes without any write.
        if scenario.runsServices, scenario.workloads.isEmpty { return true }
        let reachesBack = faultsDuringLag.contains(fault) || scenario.faults[fault].replacesDisk
        var active = IntervalSet()
        for firing in faults.occurrences where firing.fault == fault {
            let end = max(firing.start, firing.end ?? .zero + scenario.duration)
            active.insert((reachesBack ? 0 : UInt64(clamping: firing.start.nanoseconds))...UInt64(clamping: end.nanoseconds))
        }
        func isActive(at time: Instant) -> Bool { active.contains(UInt64(clamping: time.nanoseconds)) }
        // The default warmup grows with the run, so a fault can slip before the workloads that follow it. Other writes must not hide that.
        let main = scenario.repeatingWriters.filter { scenario.workloads[$0].from.base == .warmup }
        if start(ofFault: fault) < .zero + scenario.warmup, !main.isEmpty { return workloads.hasAttempt(of: main, where: isActive) }
        return workloads.hasAttempt(of: Array(scenario.workloads.indices), where: isActive)
            || faults.occurrences.contains { $0.action.isWrite && isActive(at: $0.start) }
    }
}

extension Check {
    /// True for a deadline or the bound of a metric.
    fileprivate var setsBound: Bool {
        switch self {
        case .only(let check, _): check.setsBound
        case .eventually, .metric: true
        case .always, .never, .sometimes: false
        }
    }
}

extension FaultAction {
    /// A client's or an operator's request, which writes rows.
    fileprivate var isWrite: Bool { self is MigrationAction || self is ServiceAction || self is ContainerAction || self is CommandAction }
}
