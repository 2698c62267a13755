import PatinaProtocol

/// Paused and slow hosts. Events for their processes wait in the host's inbox.
extension Simulation {
    package func pause(_ host: SimulatedHost) {
        markStalled(host)
        host.pausedBy += 1
        referee.recorder?.changed(host.index, to: .paused, at: clock.now)
    }

    func resume(_ host: SimulatedHost) {
        host.pausedBy -= 1
        if host.pausedBy == 0 { referee.recorder?.changed(host.index, to: host.isUp ? .up : .down, at: clock.now) }
        host.lastStalled = clock.now
        if host.isUp, host.pausedBy == 0 { faultEffects.agentRuns(at: host.index, from: clock.now) }
        while host.pausedBy == 0, let work = host.process?.afterPause.first {
            host.process?.afterPause.removeFirst()
            work()
        }
        // Start a process whose start was due during the pause.
        start(host)
        schedule(host)
        clearStall(host)
    }

    /// Runs what a fault asks of a host's process. A paused process does it when it resumes, unless it is killed first.
    func whenRunning(_ host: SimulatedHost, _ work: @escaping (Simulation, SimulatedHost) -> Void) {
        guard let process = host.process else { return }
        guard host.pausedBy > 0 else { return work(self, host) }
        process.afterPause.append { [unowned self, unowned host] in work(self, host) }
    }

    package func slowDown(_ host: SimulatedHost, by cost: Duration) {
        markStalled(host)
        host.eventCost += cost
    }

    func speedUp(_ host: SimulatedHost, by cost: Duration) {
        host.eventCost -= cost
        host.lastStalled = clock.now
        clearStall(host)
    }

    /// Queues or drops an event that a stalled process cannot handle now. Returns true if it did.
    func mustWait(_ pending: SimulatorEvent) -> Bool {
        guard let index = receiver(of: pending) else { return false }
        let host = hosts[index]
        guard host.isUp, host.pausedBy > 0 || clock.now < host.busyUntil || !host.inbox.isEmpty else { return false }
        if case .datagram = pending, host.inbox.count >= Inbox.datagramsMaximum {
            referee.metrics.inboxDrops += 1
            return true
        }
        host.inbox.append(pending)
        schedule(host)
        return true
    }

    func takeFromInbox(of host: SimulatedHost) {
        host.inbox.isScheduled = false
        guard host.pausedBy == 0 else { return }
        if clock.now >= host.busyUntil, let pending = host.inbox.take() { handle(pending) }
        schedule(host)
        clearStall(host)
    }

    private func schedule(_ host: SimulatedHost) {
        guard host.pausedBy == 0, !host.inbox.isEmpty, !host.inbox.isScheduled else { return }
        host.inbox.isScheduled = true
        timeline.heap.push(.hostResumes(host.index), at: max(clock.now, host.busyUntil).nanoseconds)
    }

    func markStalled(_ host: SimulatedHost) {
        guard !host.isStalled else { return }
        host.isStalled = true
        stalledHosts += 1
    }

    /// A host counts as stalled until its inbox is empty.
    private func clearStall(_ host: SimulatedHost) {
        guard host.isStalled, host.pausedBy == 0, host.eventCost == .zero, host.inbox.isEmpty else { return }
        host.isStalled = false
        stalledHosts -= 1
    }

    /// The host whose process handles an event, or nil if the simulator itself handles it.
    package func receiver(of pending: SimulatorEvent) -> Int? {
        switch pending {
        case .timer(let host, _, _), .storeFinishes(let host, _, _, _), .schemaWork(let host, _), .transportEvent(let host, _, _),
            .subscriptionTurn(let host, _), .storeMaintains(let host, _), .checkpoint(let host, _), .transactionFinishes(let host, _),
            .resolvesClone(let host, _, _), .reportsHealth(let host, _), .controllerWork(let host, _, _),
            .templateRenders(let host, _, _):
            host
        case .enrollment(let step): step.host
        case .datagram(_, let to, _): to
        case .clientReads(let transaction): transaction.node
        case .message(let message): message.to
        case .messageRetry(let message): message.from
        case .sendQueueReady(_, let from, _): from
        case .sessionItem(let arrival):
            transport.sessions.holds(arrival.session, serial: arrival.serial)
                ? transport.sessions[arrival.session].ends[1 - arrival.direction].host : nil
        case .sessionRetry(let session, let serial, let direction, _):
            transport.sessions.holds(session, serial: serial) ? transport.sessions[session].ends[direction].host : nil
        case .hostStarts, .connectionExpires, .transactionArrives, .faultStarts, .faultEnds, .checkBegins, .poll, .invariantCheck,
            .hostResumes,
            .sample, .storeBreaks, .clientWrites, .rulesAsked:
            nil
        }
    }
}
