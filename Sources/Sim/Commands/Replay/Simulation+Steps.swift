import PatinaProtocol
import PatinaSimEngine
import PatinaStore

/// Runs a simulation step by step and inspects its state. A step is one simulator event.
extension Simulation {
    /// Processes entries until `isDone` says so or the run is over; `watch` sees each entry before it happens.
    ///
    /// - Returns: how many entries were processed.
    @discardableResult
    func advance(until isDone: (Simulation) -> Bool, watch: (Instant, SimulatorEvent) -> Void) -> UInt64 {
        let end = (Instant.zero + scenario.duration).nanoseconds
        var steps: UInt64 = 0
        while !isDone(self), let time = timeline.heap.firstTime, time <= end, let (_, pending) = timeline.heap.pop() {
            clock.now = Instant(nanoseconds: time)
            watch(clock.now, pending)
            process(pending)
            referee.recorder?.traced(timeline.trace.digest)
            steps += 1
        }
        return steps
    }

    /// Describes the state of a node.
    func state(of index: Int) -> [String] {
        let host = hosts[index]
        guard let process = host.process else { return ["node \(index): down, \(host.processID) starts so far"] }
        let status = process.node.status
        var lines = ["node \(index): up since \(host.upSince), start \(host.processID), digest \(status.digest)"]
        let present = process.node.members.filter { $0.state.isPresent }
        let others = process.node.members.filter { !$0.state.isPresent || $0.state == .suspect }
        lines.append("  members: \(present.count) present" + others.map { ", \(name(of: $0.record.actor)) \($0.state)" }.joined())
        lines.append(
            "  waiting for the store: \(status.pendingChunks) chunks, \(status.pendingBytes) bytes, \(status.storeOperations) operations")
        lines.append(
            "  broadcast: \(status.cachedChunks) chunks cached, \(status.missingChunks) missing; sync: \(status.ownSessions) own sessions, "
                + "\(status.servedSessions) served, \(status.differingPeers) peers differ")
        let ledger = process.node.ledger
        let heads = ledger.actors.compactMap { actor in
            ledger[actor].map { entry in "\(name(of: actor)) \(entry.head)\(entry.gaps.isEmpty ? "" : " without \(entry.gaps)")" }
        }
        lines.append("  versions: \(heads.isEmpty ? "none" : heads.joined(separator: ", "))")
        return lines
    }

    private func name(of identity: ActorID) -> String { hostOf[identity].map { "node:\($0)" } ?? "\(identity)" }

    /// Describes a simulator event in one line.
    func line(_ pending: SimulatorEvent) -> String {
        switch pending {
        case .hostStarts(let host): "node \(host) starts"
        case .timer(let host, _, let timer): "node \(host): timer \(EventDescription.of(timer))"
        case .datagram(let from, let to, let bytes): "node \(to): datagram of \(bytes.count) bytes from node \(from)"
        case .message(let message): "node \(message.to): message of \(message.bytes.count) bytes from node \(message.from)"
        case .messageRetry(let message): "node \(message.from): retries a message to node \(message.to), attempt \(message.attempt)"
        case .sessionItem(let arrival): "session \(arrival.serial): delivers \(arrival.item.words), direction \(arrival.direction)"
        case .sessionRetry(_, let serial, let direction, let attempt):
            "session \(serial): direction \(direction) tries again, attempt \(attempt)"
        case .sendQueueReady(let connection, let from, _): "node \(from): connection \(connection) can send its next packet"
        case .transportEvent(let host, _, let event): "node \(host): \(event)"
        case .connectionExpires(let connection, _): "connection \(connection) expires"
        case .storeFinishes(let host, _, let operation, let token): "node \(host): store finishes \(operation.words), token \(token.number)"
        case .transactionArrives(let source): "workload \(source): a transaction arrives"
        case .transactionFinishes(let host, _): "node \(host): the queued transactions commit"
        case .clientReads(let transaction): "node \(transaction.node): a client reads"
        case .clientWrites(let transaction, _): "node \(transaction.node): a client sends its transaction after reading"
        case .rulesAsked: "the SQL checks are evaluated"
        case .faultStarts(let occurrence): "fault \(scenario.faults[faults.occurrences[occurrence].fault].id) starts"
        case .faultEnds(let occurrence): "fault \(scenario.faults[faults.occurrences[occurrence].fault].id) ends"
        case .checkBegins(let check): "check \(check) begins"
        case .poll: "pending checks are evaluated"
        case .invariantCheck: "invariants are checked"
        case .subscriptionTurn(let host, _): "node \(host): subscriptions are updated"
        case .templateRenders(let host, _, _): "node \(host): a template renders"
        case .reportsHealth(let host, _): "node \(host) reports its health"
        case .controllerWork(let host, _, _): "node \(host): a timer or a job of its controllers"
        case .enrollment(let step): "node \(step.host): a step of a handshake, an enrollment request or a join"
        case .sample: "the recorder samples the nodes"
        case .storeBreaks(let host, _, let reason): "node \(host): the store is broken: \(reason)"
        case .schemaWork(let host, _): "node \(host): a step of background schema work"
        case .storeMaintains(let host, _): "node \(host): a step of the store's maintenance"
        case .checkpoint(let host, _): "node \(host): WAL checkpoint"
        case .resolvesClone(let host, _, let resolution):
            resolution.address.map { "node \(host) resolves a clone of itself at \($0)" }
                ?? "node \(host) learns of an earlier clone of itself"
        case .hostResumes(let host): "node \(host) processes the next item in its inbox"
        }
    }

    /// True if an event concerns a node. An event that belongs to no particular node concerns all of them.
    func concerns(_ pending: SimulatorEvent, node: Int) -> Bool {
        switch pending {
        case .hostStarts(let host), .hostResumes(let host), .timer(let host, _, _), .transportEvent(let host, _, _),
            .storeFinishes(let host, _, _, _), .storeBreaks(let host, _, _), .subscriptionTurn(let host, _),
            .transactionFinishes(let host, _), .schemaWork(let host, _), .storeMaintains(let host, _), .checkpoint(let host, _),
            .resolvesClone(let host, _, _), .reportsHealth(let host, _), .sendQueueReady(_, let host, _), .controllerWork(let host, _, _):
            host == node
        case .enrollment(let step): step.host == node
        case .datagram(let from, let to, _): from == node || to == node
        case .message(let message), .messageRetry(let message): message.from == node || message.to == node
        default: true
        }
    }
}

extension SessionItem {
    fileprivate var words: String {
        switch self {
        case .open: "its opening"
        case .bytes(let bytes): "\(bytes.count) bytes"
        case .finish: "its end"
        case .reset: "its reset"
        }
    }
}

extension StoreTask {
    fileprivate var words: String {
        switch self {
        case .apply(let chunks, let empties): "applying \(chunks.count) chunks and \(empties.count) empty ranges"
        case .read(let request): "reading for \(request.wants.count) wants"
        case .audit: "an audit step"
        case .snapshot: "a snapshot transfer step"
        case .saveMembers(let members): "saving \(members.count) members"
        }
    }
}
