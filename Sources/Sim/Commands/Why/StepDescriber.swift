import PatinaProtocol
import PatinaSimEngine
import PatinaSimReport
import PatinaSimScenario

/// Describes a step of a run for readers who know the scenario but not the simulator.
struct StepDescriber {
    private let simulation: Simulation
    private let journal: RunJournal
    private var done = 0

    /// The maximum number of list items, and the maximum length of a value.
    private static let shown = 3
    private static let valueLength = 40
    private static let migrationLength = 300

    init(_ run: FailingRun, _ journal: RunJournal) { (simulation, self.journal) = (run.begin(), journal) }

    /// Returns a description such as `node:2 ran … while cut off from node:0`. Steps must be requested in ascending order.
    mutating func words(at step: Int) -> String {
        simulation.advance(steps: step - 1 - done)
        done = step
        guard let pending = simulation.nextEvent() else { return "the run ended" }
        guard let node = journal.steps[step].node else {
            defer { simulation.process(pending) }
            return words(ofCluster: pending)
        }
        let host = simulation.hosts[node]
        let (members, ledger, circumstances) = (host.members, host.ledger?.fingerprint, circumstances(of: node))
        var text = journal.commit(at: step).map { "node:\(node) \(words($0))" } ?? words(pending, at: node)
        simulation.process(pending)
        if case .storeFinishes(_, _, .apply, _) = pending, host.ledger?.fingerprint == ledger {
            text += ", which did not change its store"
        }
        let changes = host.members.filter { member in
            member.record.actor != host.identity && members.contains { $0.record.actor == member.record.actor && $0.state != member.state }
        }
        if !changes.isEmpty { text += " and marked \(Self.list(changes.map { "\(name($0.record.actor)) as \($0.state)" }))" }
        return text + (host.isUp ? "" : " and was down after that") + circumstances
    }

    /// Replaces actor IDs with node names.
    func readable(_ text: String) -> String {
        simulation.hosts.reduce(text) { $0.replacing("\($1.identity)", with: "node:\($1.index)") }
    }

    private func words(_ pending: SimulatorEvent, at node: Int) -> String {
        switch pending {
        case .hostStarts: "node:\(node) started"
        case .timer(_, _, let timer): "node:\(node) ran its timer \(Self.words(timer))"
        case .datagram(let from, _, let bytes): "node:\(node) received a \(Self.kind(of: bytes)) datagram from node:\(from)"
        case .message(let message): "node:\(node) received a \(Self.kind(of: message.bytes)) message from node:\(message.from)"
        case .messageRetry(let message): "node:\(node) tried again to reach node:\(message.to)"
        case .sessionItem(let arrival):
            "node:\(node) received sync data from node:\(simulation.transport.sessions[arrival.session].ends[arrival.direction].host)"
        case .storeFinishes(_, _, .apply(let chunks, _), _):
            "node:\(node) merged \(chunks.isEmpty ? "a list of empty versions" : versions(of: chunks))"
        case .storeFinishes(_, _, .read, _): "node:\(node) read its store for a sync session"
        case .storeFinishes(_, _, .audit, _): "node:\(node) read its store for an audit"
        case .storeFinishes(_, _, .snapshot, _): "node:\(node) read its store for a snapshot transfer"
        default: simulation.line(pending).replacing("node \(node)", with: "node:\(node)")
        }
    }

    private func words(ofCluster pending: SimulatorEvent) -> String {
        switch pending {
        case .faultStarts(let occurrence): words(strike: occurrence, "began")
        case .faultEnds(let occurrence): words(strike: occurrence, "ended")
        case .transactionArrives(let source): words(arrivalOf: source)
        case .clientWrites(let transaction, let answer):
            "after reading, a client sent node:\(transaction.node) \(words(of: filled(transaction, after: answer)))"
        default: simulation.line(pending)
        }
    }

    private func words(strike occurrence: Int, _ verb: String) -> String {
        let strike = journal.strikes[occurrence]
        let fault = simulation.scenario.faults[strike.fault]
        var whom = strike.whole.nodes.map { " of \(Self.nodes($0))" } ?? ""
        if let disk = strike.action as? DiskAction, case .clone(let source) = disk.fault {
            whom = " of node:\(source) onto \(Self.nodes(disk.nodes))"
        }
        if let partition = (strike.action as? PartitionAction)?.partition {
            for node in simulation.hosts.indices {
                let others = simulation.hosts.indices.filter { $0 != node && partition.cuts(from: node, to: $0) }
                guard !others.isEmpty else { continue }
                whom = ": node:\(node) cannot reach \(Self.nodes(others))"
                break
            }
        }
        if case .statements(let statements)? = (strike.action as? MigrationAction)?.source {
            let text = statements.joined(separator: "; ").split(whereSeparator: \.isWhitespace).joined(separator: " ")
            whom += ": \(Self.cut(text, Self.migrationLength))"
        }
        return "the fault \"\(fault.id)\" \(verb) (\(fault.kind)\(whom))"
    }

    private func circumstances(of node: Int) -> String {
        let network = simulation.transport.network
        let apart = simulation.hosts.indices.filter {
            $0 != node && (network.isCut(from: node, to: $0) || network.isCut(from: $0, to: node))
        }
        if !apart.isEmpty { return " while cut off from \(Self.nodes(apart))" }
        let now = simulation.now
        let active = journal.strikes.filter { $0.start <= now && $0.end.map { $0 > now } != false }.map(\.fault)
        let names = Set(active).sorted().map { "\"\(simulation.scenario.faults[$0].id)\"" }
        return names.isEmpty ? "" : " during the fault \(Self.list(names))"
    }

    // MARK: Transactions

    private func words(_ commit: RunJournal.Commit) -> String {
        let transactions = Self.list(commit.transactions.map(words(of:)))
        guard !commit.endsProcess else { return "began a commit with \(transactions)" }
        let outcome = commit.versions.isEmpty ? ", which wrote no version" : " as its version \(commit.versions.lowerBound)"
        let isOwn = commit.transactions.allSatisfy { $0.own != nil }
        return "ran \(transactions)" + (isOwn && !commit.versions.isEmpty ? "" : outcome)
    }

    private func words(arrivalOf source: Int) -> String {
        var workloads = simulation.workloads
        let transaction = workloads.take(source: source)
        guard transaction.schema == nil else { return "a workload changed the schema" }
        return "a client connected to node:\(transaction.node) with \(words(of: filled(transaction, after: nil)))"
            + circumstances(of: transaction.node)
    }

    /// The transaction with the statements that its client would send now.
    private func filled(_ transaction: PlannedTransaction, after answer: QueryAnswer?) -> PlannedTransaction {
        var filled = transaction
        let moment = SQLWorkloadTransaction.Moment(wall: simulation.hosts[transaction.node].wall.nanoseconds, now: simulation.now)
        if let client = transaction.own {
            filled.statements = transaction.dialogue?.statements(at: moment) ?? client.statements(at: moment, after: answer)
        }
        return filled
    }

    private func words(of transaction: PlannedTransaction) -> String {
        if let client = transaction.own {
            let parameters = client.workload.parameters(of: transaction.statements).filter { $0.value != .null }.map {
                "\($0.name) = \(Self.words($0.value))"
            }
            return "\(simulation.scenario.label(ofWorkload: client.index)) \"\(client.workload.text)\""
                + (parameters.isEmpty ? "" : " with \(parameters.joined(separator: ", "))")
        }
        guard let row = transaction.rows.first else { return transaction.request?.summary ?? "a transaction" }
        let rows = transaction.rows.count == 1 ? "row \(row.key)" : "\(transaction.rows.count) rows"
        return "a \(row.kind == .delete ? "deletion" : "write") of \(rows) of \(simulation.workloads.tables[row.table].name)"
    }

    private func versions(of chunks: [Chunk]) -> String {
        var texts: [String] = []
        for id in chunks.map(\.id) {
            let commit = journal.commits.first { $0.writer == id.actor && $0.versions.contains(id.version) }
            let time = commit.map { " (written at \(Explanation.seconds(journal.steps[$0.step].at)))" } ?? ""
            let text = "\(id.isComplete ? "" : "a part of ")version \(id.version) of \(name(id.actor))\(time)"
            if !texts.contains(text) { texts.append(text) }
        }
        return Self.list(texts)
    }

    // MARK: Small words

    private func name(_ identity: ActorID) -> String {
        simulation.hostOf[identity].map { "node:\($0)" + (simulation.isShared(identity) ? " or its clone" : "") } ?? "\(identity)"
    }

    private static func words(_ timer: Timer) -> String {
        String(EventDescription.of(timer).prefix { $0 != "(" })
    }

    private static func kind(of bytes: [UInt8]) -> String {
        bytes.count > 3 ? MessageKind(rawValue: bytes[3]).map { "\($0)" } ?? "strange" : "short"
    }

    static func words(_ value: Value) -> String {
        switch value {
        case .null: "NULL"
        case .integer(let number): "\(number)"
        case .real(let number): "\(number)"
        case .text(let text): "'\(cut(String(decoding: text, as: UTF8.self), valueLength))'"
        case .blob(let bytes): "\(bytes.count) bytes"
        }
    }

    private static func cut(_ text: String, _ length: Int) -> String { text.count > length ? text.prefix(length) + "…" : text }

    private static func nodes(_ nodes: [Int]) -> String { list(nodes.map { "node:\($0)" }) }

    private static func list(_ texts: [String]) -> String {
        let named = texts.count > shown ? texts.prefix(shown - 1) + ["\(texts.count - shown + 1) more"] : texts[...]
        guard named.count > 1, let last = named.last else { return named.joined() }
        return named.dropLast().joined(separator: ", ") + " and " + last
    }
}
