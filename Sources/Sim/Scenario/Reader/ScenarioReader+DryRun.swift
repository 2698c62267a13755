import PatinaProtocol
import PatinaStore

extension ScenarioReader {
    /// What the schemas of a scenario have made of one workload or rule. One of them must accept it.
    private struct Trial {
        let path: [PathStep]
        let run: (SQLDryRun) throws(SQLDryRun.Problem) -> [WorkloadTable?]
        var targets: [WorkloadTable?]?
        var problems: [SQLDryRun.Problem] = []
        var fitsFirst = false
    }

    /// Validates all SQL against the initial schema or one that faults produce, and records the tables that it writes.
    func dryRun(_ scenario: inout Scenario, _ probes: inout [SchemaProbe]) throws(ScenarioError) {
        guard scenario.testsApplication else { return }
        let workloads = scenario.workloads.enumerated().compactMap { index, workload in workload.own.map { (index: index, own: $0) } }
        var trials = workloads.map { index, own in
            Trial(path: [.key("workload"), .index(index)], run: { stage throws(SQLDryRun.Problem) in try stage.dryRun(own) })
        }
        for (table, rule) in zip(try checkTables().filter(Self.isRule), scenario.rules) {
            func run(_ stage: SQLDryRun) throws(SQLDryRun.Problem) -> [WorkloadTable?] {
                try stage.dryRun(rule)
                return []
            }
            trials.append(Trial(path: table.path, run: run))
        }
        (scenario.migratedTables, scenario.rehearsal) = try visitSchemas(of: scenario, &probes) { stage in
            for index in trials.indices {
                do throws(SQLDryRun.Problem) {
                    let targets = try trials[index].run(stage)
                    trials[index].targets = trials[index].targets ?? targets
                    if trials[index].problems.isEmpty { trials[index].fitsFirst = true }
                } catch {
                    trials[index].problems.append(error)
                }
            }
        }
        for trial in trials {
            let decisive = trial.problems.first(where: \.isFinal)
            guard decisive != nil || trial.targets == nil, let first = trial.problems.first, let last = trial.problems.last else {
                continue
            }
            let problem = decisive ?? first
            let later = decisive != nil || last.message == first.message ? "" : "; after the schema changes: \(last.message)"
            throw source.error(at: trial.path + [.key(problem.key)], problem.message + later, suggestion: problem.suggestion)
        }
        for (workload, trial) in zip(workloads, trials) {
            let targets = trial.targets ?? []
            scenario.workloads[workload.index].own?.targets = targets.map { $0?.name }
            scenario.workloads[workload.index].own?.fitsInitialSchema = trial.fitsFirst
            for case let table? in targets where !scenario.sqlTables.contains(table) { scenario.sqlTables.append(table) }
        }
    }

    /// Visits the initial schema, and the schema after each fault that changes it.
    ///
    /// - Returns: the initial tables whose rows a migration writes, or whose columns a `ddl` fault changes.
    private func visitSchemas(of scenario: Scenario, _ probes: inout [SchemaProbe], _ visit: (SQLDryRun) -> Void) throws(ScenarioError)
        -> (migratedTables: [String], MigrationRehearsal)
    {
        func stage(_ schema: [SchemaFile]) throws(ScenarioError) -> SQLDryRun {
            do {
                let builtIn = scenario.builtInTables(beside: schema)
                let probe = try probe(schema + builtIn, &probes)
                return try SQLDryRun(probe, isShared: scenario.sharesSchema, origin: scenario.origin, builtIn: builtIn)
            } catch {
                throw top.error("schema", "the schema is refused: \(error)")
            }
        }
        var current = try stage(scenario.schema)
        let written = scenario.setupMigrations.flatMap(\.statements).map { SQLAnalysis($0).target }
        let filled = scenario.origin == nil ? [] : (try? current.node.filledTables()) ?? []
        var migrated = filled + scenario.schema.flatMap(\.tableNames).filter { written.contains($0.lowercased()) }
        visit(current)
        for schema in scenario.faults.map(\.schemaFiles) where !schema.isEmpty { visit(try stage(schema)) }

        var rehearsal = MigrationRehearsal()
        var spent: [String] = []
        var pending = scenario.faults.indices.filter { scenario.faults[$0].script != nil }
        var isInitial = true
        var failures: [Int: ScenarioError] = [:]
        // The order of the faults depends on the seed, and those on different nodes may exclude each other.
        while !pending.isEmpty {
            let next = pending.firstIndex { index in
                guard let script = scenario.faults[index].script else { return false }
                do throws(ScenarioError) { migrated += try current.migrate(script) } catch {
                    failures[index] = failures[index] ?? error
                    return false
                }
                return true
            }
            if let next, let done = scenario.faults[pending[next]].script?.text {
                spent.append(done)
                for text in spent where rehearsal.runsAgainAfter[text] == nil && current.node.accepts(text) {
                    rehearsal.runsAgainAfter[text] = done
                }
                pending.removeAll { scenario.faults[$0].script?.text == done }
                isInitial = false
                visit(current)
            } else if isInitial {
                break
            } else {
                (current, isInitial, spent) = (try stage(scenario.schema), true, [])
            }
        }
        // Without `origin`, the DDL may depend on that of random faults.
        if scenario.origin != nil, let index = pending.first, let failure = failures[index] {
            throw source.error(at: [.key("fault"), .index(index)], "the migration cannot run: \(failure.message)")
        }
        return (Set(migrated).sorted(), rehearsal)
    }
}
