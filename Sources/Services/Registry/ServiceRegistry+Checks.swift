import PatinaCore

/// Running checks, and what becomes of what they find.
extension ServiceRegistry {
    // MARK: Their life

    /// Begins a check, or goes on with the one of its id: what is known of that stays, so that nobody loses a service that is registered
    /// again.
    func begin(_ check: CheckDefinition, _ kind: ServiceJournal.Kind) {
        var new = RegisteredCheck(check, kind)
        if let old = checks[check.id] {
            checkIDs[old.definition.serviceID]?.remove(check.id)
            (new.written, new.found, new.writtenAt, new.tally) = (old.written, old.found, old.writtenAt, old.tally)
            if old.definition == check { new.task = old.task } else { old.task?.cancel() }
        } else {
            new.written = CheckResult(check.status, "")
        }
        // Whoever registers it wants it: its times begin anew.
        new.note(new.result.status, at: new.heardAt)
        checks[check.id] = new
        checkIDs[check.serviceID, default: []].insert(check.id)
        given.put(check)
        if new.task == nil { run(check.id) }
    }

    func end(_ id: String) {
        guard let check = checks.removeValue(forKey: id) else { return }
        check.task?.cancel()
        given.remove(check: id)
        let service = check.definition.serviceID
        checkIDs[service]?.remove(id)
        if checkIDs[service]?.isEmpty == true { checkIDs[service] = nil }
    }

    func run(_ id: String) { ServiceCaller.leavingBehind { startTask(of: id) } }

    private func startTask(of id: String) {
        guard let check = checks[id]?.definition, !isEnding else { return }
        let count = checks.count
        checks[id]?.task = Task { [weak self, probe] in
            if case .heartbeat(let patience) = check.probe {
                while !Task.isCancelled, let rest = await self?.silence(of: id, patience) { try? await Task.sleep(for: rest) }
                return
            }
            var (rhythm, random) = (CheckRhythm(every: check.interval, among: count), SystemRandomNumberGenerator())
            while true {
                try? await Task.sleep(for: rhythm.pause(&random))
                guard !Task.isCancelled, let result = await probe.look(check), !Task.isCancelled else { return }
                await self?.found(result, of: id)
            }
        }
    }

    // MARK: Results

    /// Says that nobody reported in time, if it is so.
    ///
    /// - Returns: when to look again.
    private func silence(of id: String, _ patience: Duration) async -> Duration {
        let rest = (checks[id]?.heardAt ?? .zero) + patience - .now
        if rest > .zero { return rest }
        await take(CheckResult(.critical, "TTL expired"), of: id)
        return patience
    }

    private func found(_ result: CheckResult, of id: String) async {
        guard let check = checks[id]?.definition, let news = checks[id]?.tally.count(result, of: check) else { return }
        await take(news, of: id)
    }

    /// - Parameter isReported: somebody waits for it.
    func take(_ result: CheckResult, of id: String, isReported: Bool = false) async {
        checks[id]?.note(result.status, at: .now)
        checks[id]?.found = result
        given.note(result, of: id)
        // While somebody writes the tables are about to say something else.
        guard let service = checks[id]?.definition.serviceID, isBusy(service) || checks[id]?.isNews(result) == true else { return }
        await enter(service)
        defer { leave(service) }
        // While it waited another check may have taken the place of this one, or something newer have been found: that counts, so that
        // a time that was over before a report does not overrule it.
        guard let check = checks[id], let result = check.found, check.isNews(result), !Task.isCancelled else { return }
        do throws(RegistryFault) {
            try await write([rows.put(check.definition, of: services[check.definition.serviceID]?.name ?? "", result)], isShown: isReported)
            checks[id]?.written = result
            checks[id]?.writtenAt = .now
        } catch {
            if !isEnding { logger.warning("what a check found cannot be written", metadata: ["check": id, "reason": "\(error)"]) }
        }
    }

    // MARK: Services that died

    /// Deregisters the services that a check has found critical for as long as it allows.
    func reap(at now: Instant) async {
        for service in Set(checks.values.filter { $0.isDead(at: now) }.map(\.definition.serviceID)).sorted() {
            await enter(service)
            defer { leave(service) }
            // While others went it may have come back, or have been registered anew.
            guard services[service] != nil,
                let check = (checkIDs[service] ?? []).sorted().first(where: { checks[$0]?.isDead(at: now) == true })
            else { continue }
            do throws(RegistryFault) {
                try await remove(service)
                logger.notice(
                    "a service was deregistered: it has been critical for as long as its check allows",
                    metadata: ["service": service, "check": check])
            } catch {
                logger.warning("a service that is critical cannot be deregistered", metadata: ["service": service, "reason": "\(error)"])
            }
        }
    }
}
