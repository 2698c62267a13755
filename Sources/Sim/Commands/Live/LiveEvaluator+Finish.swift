import PatinaProtocol
import PatinaSimMeasures
import PatinaSimReport
import PatinaSimScenario

/// The result of a live run (a scenario on real agents), with everything needed to write its report files.
package struct LiveVerdict {
    package let report: SimulationReport
    let scenario: Scenario
    let metrics: MetricsDocument
    let recorder: RunRecorder
    /// Why the machine's timing may have changed the result.
    package let unusableReasons: [String]
    /// True if a check failed in a way that no delay excuses.
    package let isViolated: Bool

    /// Writes `report.html`, `metrics.json`, `trace.json` (for Perfetto) and the canonical `scenario.toml` to a directory.
    ///
    /// - Parameter unusableReasons: how the machine failed to keep up. The page shows these first.
    package func write(to directory: String, unusableReasons: [String] = []) throws(ScenarioError) {
        try SimulationCommand.prepare(directory)
        try SimulationCommand.write(scenario, into: directory)
        try SimulationCommand.write(metrics.json, to: "\(directory)/metrics.json")
        try SimulationCommand.write(TraceDocument.text(of: recorder, scenario: scenario), to: "\(directory)/trace.json")
        let page = ReportPage(report: report, scenario: scenario, metrics: metrics, recorder: recorder, unusableReasons: unusableReasons)
        try SimulationCommand.write(page.html, to: "\(directory)/report.html")
    }
}

extension LiveEvaluator {
    func finish() -> LiveVerdict {
        countNetwork()
        excludeRemovedAgents()
        referee.finish(self)
        checkBookkeeping()
        for problem in evidence.subscriptions.compactMap(\.problem) { referee.checks.violated(.eventsMatchQuery, at: now, problem) }
        let metrics = referee.metrics
        let numbers =
            ReportMetrics.all.filter { !ReportMetrics.onlySimulated.contains($0.name) }
            .compactMap { SimulationReport.Metric($0, of: metrics) }
            + LiveTimings.metrics.compactMap { SimulationReport.Metric($0, of: timings) } + evidence.measurements
        let extended = referee.checks.results(metrics: numbers)
        var results = Array(extended.prefix(scenario.checks.count))
        for index in results.indices {
            if scenario.checks[index] == .always(.eventsMatchQuery), results[index].valid { results[index].detail = subscriptionSummary }
            guard let reason = unevaluated(scenario.checks[index]) else { continue }
            (results[index].isJudged, results[index].isRequired) = (false, false)
            results[index].valid = true
            results[index].detail = "not evaluated: \(reason)"
        }
        // The referee needs a result for each of its checks, which include the relaxed ones. Those must not count as evaluated.
        let relaxed = Array(extended.dropFirst(scenario.checks.count))
        results += relaxed.map { SimulationReport.CheckResult(name: $0.name, valid: true, detail: "", isJudged: false) }
        referee.requireOwnChecks(in: &results) { unevaluated($0) == nil }
        results.removeLast(relaxed.count)
        results += evidence.rules?.results(in: self, hasWrites: referee.hasWrites) ?? []
        let uncertain = errorAnalysis.uncertain(results, relaxedChecks: relaxed, corrected: timings.corrected)
        for index in uncertain { results[index].detail += "; the relay's delay error may have decided this result" }
        results += separations
        results += (evidence.rules?.errors ?? []) + referee.workloads.results
        if let first = evidence.rules?.firstViolation { referee.checks.violatedElsewhere(at: first) }
        results += ownChecks() + faultChecks()
        recorder.sent(all: timings.messages, violation: referee.checks.firstViolation?.nanoseconds, leftOut: timings.messagesLeftOut)
        var report = SimulationReport(
            scenario: scenario.name, scenarioHash: scenario.hash, seed: evidence.seed, traceHash: "", simulatedTime: scenario.duration,
            wallTime: scenario.duration, events: processes.reduce(0) { $0 + $1.steps }, messagesDelivered: metrics.deliveredMessages,
            bytesDelivered: metrics.deliveredBytes, checks: results, metrics: numbers)
        (report.faults, report.writes) = (faultOutcomes, referee.workloads.writes)
        report.durability = scenario.durability
        NodeNames(writer: node(of:), listener: { self.nodeOf[$0] }).rename(in: &report)
        var document = MetricsDocument(report: report, scenario: scenario, metrics: metrics, recorder: recorder, engine: .live)
        if let note = BuildMode.timingNote { document.notes.append(note) }
        document.distributions += [
            .init(name: DistributionName.corrected(DistributionName.undisturbed), buckets: timings.corrected.buckets),
            .init(name: DistributionName.corrected(DistributionName.settled), buckets: recorder.settled(correctedByInterval)),
        ]
        let starvation = errorAnalysis.starvation(measured: metrics.undisturbed, timings, areProcessorsScarce: evidence.areProcessorsScarce)
        return LiveVerdict(
            report: report, scenario: scenario, metrics: document, recorder: recorder,
            unusableReasons: starvation + errorAnalysis.reasons(results, uncertain: uncertain),
            isViolated: isViolated(results, uncertain: uncertain, isStarved: !starvation.isEmpty))
    }

    /// A slow machine is one more schedule under which safety properties must hold. It excuses only what is late or has not run.
    private func isViolated(_ results: [SimulationReport.CheckResult], uncertain: [Int], isStarved: Bool) -> Bool {
        let isAtRest = Set(agents.compactMap { $0.ledger?.fingerprint }).count <= 1
        for (check, result) in zip(scenario.checks, results) where !result.valid {
            if case .always(let invariant) = check, invariant != .noAcknowledgedWriteLost || isAtRest { return true }
            if case .metric(ReportMetrics.unseenWrites, _, _) = check { return true }
        }
        for (rule, index) in zip(scenario.rules, results.indices.dropFirst(scenario.checks.count)) {
            guard !results[index].valid, results[index].answers != nil else { continue }
            if case .eventually = rule.timing, isStarved || uncertain.contains(index) { continue }
            return true
        }
        if results.contains(where: { $0.name == SimulationReport.migrationsCheck }) || evidence.rules?.errors.isEmpty == false {
            return true
        }
        return evidence.tally?.firstFailure != nil || !evidence.incidents.isEmpty
    }

    /// The final checks concern the members, which need only those writes of a removed host that one of them has.
    private func excludeRemovedAgents() {
        for agent in agents where agent.isRemoved { agent.process = nil }
        for agent in agents {
            for actor in agent.isRemoved ? agent.actors : agent.replacedActors {
                var kept = IntervalSet()
                for member in agents { kept.insert(member.ledger?[actor]?.complete ?? IntervalSet()) }
                referee.acknowledged.require(only: kept, of: writer(actor, at: agent.index))
            }
        }
    }

    private func faultChecks() -> [SimulationReport.CheckResult] {
        for (firing, occurrence) in evidence.faults.occurrences.enumerated() {
            if let reason = evidence.commands.failures[firing] { referee.refusals[occurrence.fault] = reason }
        }
        referee.marks = evidence.effects
        return referee.faultChecks
    }

    private var faultOutcomes: [SimulationReport.FaultOutcome] {
        var outcomes = referee.faultOutcomes
        // Agents reject an expired certificate themselves, so the relay has counted no datagrams.
        for occurrence in evidence.faults.occurrences where occurrence.action is CertificateAction {
            outcomes[occurrence.fault].datagrams = nil
        }
        return outcomes
    }

    private func countNetwork() {
        let network = evidence.network
        referee.metrics.deliveredMessages = network.delivered
        referee.metrics.deliveredBytes = network.deliveredBytes
        referee.metrics.datagramsLost = network.lost
        referee.metrics.datagramsDoubled = network.doubled
        referee.metrics.datagramsQueueFull = network.queueFull
        referee.metrics.datagramsCut = network.cut
        referee.metrics.datagramsCorrupted = network.corrupted
        referee.metrics.unroutable = network.unroutable
        referee.metrics.transactionsAcknowledged = UInt64(evidence.acknowledged.count + evidence.commands.writes.count) + evidence.unchanged
        referee.metrics.transactionsRefused = evidence.refused
        if let first = network.firstLoss { referee.checks.occurred(.datagramLost, at: first, "\(network.lost) datagrams in the whole run") }
    }

    // MARK: Checks at the end

    private func checkBookkeeping() {
        guard referee.checks.watches(.bookkeepingMatchesRows) else { return }
        for (node, problems) in evidence.verification.enumerated() {
            if let problems, let first = problems.first {
                referee.checks.violated(.bookkeepingMatchesRows, at: now, "node:\(node), \(problems.count) problems: \(first)")
            }
        }
    }

    private var subscriptionSummary: String {
        let clients = evidence.subscriptions
        func total(_ count: (LiveEvidence.Subscription) -> Int) -> Int { clients.map(count).reduce(0, +) }
        return "\(clients.count(where: \.isCompared)) of \(clients.count) clients compared, after \(total(\.changes)) changes, "
            + "\(total(\.interruptions)) interruptions and \(total(\.restarts)) restarts"
    }

    /// Why a check cannot be evaluated in a live run, or nil if it can.
    private func unevaluated(_ check: Check) -> String? {
        switch check {
        case .only(let check, _): unevaluated(check)
        case .always(.matchesOracle): "the oracle works only with simulated stores"
        case .always(.ledgerMatchesStore): "an agent's store cannot be inspected at the time of an event"
        case .always(.confirmedIsHeld): "an agent's store cannot be inspected at the time of a confirmation"
        case .always(.noVersionFromNowhere): "the versions that an agent assigned are known only from its own event log"
        case .always(.bookkeepingMatchesRows) where evidence.verification.allSatisfy { $0 == nil }: "no database was verified"
        case .always(.eventsMatchQuery) where !evidence.subscriptions.contains { $0.isCompared || $0.problem != nil }:
            "no client subscribes to a query on an agent that is running at the end"
        case .never(.versionReused, _), .sometimes(.versionReused): "only simulated disks lose acknowledged data"
        case .metric(ReportMetrics.unseenWrites, _, _): nil
        case .metric(let name, _, _) where evidence.measurements.contains { $0.name == name }: nil
        case .metric(let name, _, _) where ReportMetrics.onlySimulated.contains(name): "live runs do not measure \(name)"
        default: nil
        }
    }

    /// The implicit checks of every live run.
    private func ownChecks() -> [SimulationReport.CheckResult] {
        let differing = processes.filter { $0.differences > 0 || $0.failure != nil }
        let what = differing.first.map { process in
            "\(differing.count) of \(processes.count) logs differ; node:\(process.node), process \(process.number): "
                + (process.firstDifference.map { "\(process.differences) events, the first \($0)" } ?? process.failure ?? "")
        }
        let steps = processes.reduce(UInt64(0)) { $0 + $1.steps }
        return [
            SimulationReport.CheckResult(
                name: "recordings replay", valid: what == nil && unreadable.isEmpty,
                detail: what ?? unreadable.first ?? "\(steps) events of \(processes.count) processes replayed with identical effects"),
            SimulationReport.CheckResult(
                name: "agents run", valid: evidence.incidents.isEmpty,
                detail: evidence.incidents.first.map { "\(evidence.incidents.count) incidents; first: \($0)" }
                    ?? "no agent exited unexpectedly"),
        ]
    }
}
