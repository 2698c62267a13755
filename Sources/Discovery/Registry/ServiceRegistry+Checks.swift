import PatinaCore
import PatinaHost

/// Runs health checks and publishes their results.
extension ServiceRegistry {
    // MARK: Starting and stopping checks

    /// Starts a check. If its ID is already registered, its state is kept, so that registering a service again does not make it unhealthy.
    func begin(_ check: CheckDefinition, _ kind: ServiceJournal.Kind) {
        var new = RegisteredCheck(check, kind, now: backend.now)
        if let old = checks[check.id] {
            checkIDs[old.definition.serviceID]?.remove(check.id)
            (new.written, new.found, new.writtenAt, new.streak) = (old.written, old.found, old.writtenAt, old.streak)
            (new.isRestored, new.isProvisional) = (old.isRestored, old.isProvisional)
            if case .heartbeat = check.probe {} else { new.heardAt = old.heardAt }
            if old.definition == check, old.definition.document.json() == check.document.json() {
                new.task = old.task
            } else {
                old.task?.cancel()
            }
        } else {
            new.written = CheckResult(check.status, "")
        }
        // Registering again shows that the check is still wanted, so its timers restart.
        new.note(new.result.status, at: backend.now)
        // Without the file, the next process would take a TTL as renewed.
        if checks.isEmpty, timekeeper != nil, !isEnding { backend.start { await self.saveTimes(hasStopped: false) } }
        checks[check.id] = new
        checkIDs[check.serviceID, default: []].insert(check.id)
        given.put(check)
        if new.task == nil { run(check.id) }
    }

    func end(_ id: String) {
        guard let check = checks.removeValue(forKey: id) else { return }
        check.task?.cancel()
        given.remove(check: id)
        settle(id)
        let service = check.definition.serviceID
        checkIDs[service]?.remove(id)
        if checkIDs[service]?.isEmpty == true { checkIDs[service] = nil }
    }

    func run(_ id: String) {
        guard let check = checks[id]?.definition, !isEnding else { return }
        let schedule = CheckSchedule(every: check.interval, among: checks.count, seed: backend.seed())
        checks[id]?.task = backend.start { [weak self, backend] in
            if case .heartbeat(let timeout) = check.probe {
                while !Task.isCancelled, let rest = await self?.silence(of: id, timeout), await backend.sleep(for: rest) {}
                return
            }
            var schedule = schedule
            while await backend.sleep(for: schedule.pause()) {
                let began = backend.now
                guard let result = await backend.probe(check), !Task.isCancelled else { return }
                await self?.found(result, of: id, after: backend.now - began)
            }
        }
    }

    // MARK: Results

    static let expiredResult = CheckResult(.critical, "TTL expired")

    /// The ID of the TTL check that mirrors the state of a service's container.
    static func containerCheck(of service: String) -> String { "container:\(service)" }

    func mirrorsContainer(_ check: CheckDefinition) -> Bool {
        services[check.serviceID]?.container != nil && check.id == Self.containerCheck(of: check.serviceID)
    }

    /// Marks a TTL check as critical if it has expired.
    ///
    /// - Returns: the time until the next test.
    private func silence(of id: String, _ timeout: Duration) async -> Duration {
        if let check = checks[id]?.definition, mirrorsContainer(check) {
            // A container that cannot be read keeps its state, so its TTL only limits how long that outlives the agent.
            checks[id]?.heardAt = backend.now
            return CheckTimes.period
        }
        let heardAt = checks[id]?.heardAt
        let rest = max((heardAt ?? .zero) + timeout, checks[id]?.graceEnd ?? .zero) - backend.now
        guard rest <= .zero else { return rest }
        try? await take(Self.expiredResult, of: id)
        // An update may have come while the expiry was being written, and may have expired too.
        return checks[id]?.heardAt == heardAt ? timeout : .zero
    }

    func found(_ result: CheckResult, of id: String, after probeTime: Duration = .zero) async {
        guard let check = checks[id] else { return }
        let isFirst = check.found == nil && (backlog.unverified.contains(id) || backlog.awaited.contains(id))
        let isCritical = check.result.status >= .critical
        var settled = checks[id]?.streak.count(result, of: check.definition)
        checks[id]?.isProvisional = false
        if check.isProvisional || check.found == nil && check.written == Self.missingResult {
            settled = result
        } else if result.status >= .critical {
            // The thresholds for failures protect a healthy status, unless it is stale.
            if isFirst || isCritical { settled = result }
        } else if isFirst, settled == nil {
            // One success confirms a stored status that is not critical, but does not replace `SuccessBeforePassing`.
            settled = isCritical ? check.result : result
        }
        // A restart forgets the streak, so a result that has not reached its threshold must not keep the status fresh.
        if (settled ?? check.result).status == result.status {
            checks[id]?.heardAt = backend.now
            checks[id]?.probeTime = probeTime
        }
        if let settled { try? await take(settled, of: id) }
    }

    /// - Parameter isReported: a client is waiting for the result to become visible.
    /// - Throws: if the result was not stored. It is then written as soon as possible.
    func take(_ result: CheckResult, of id: String, isReported: Bool = false) async throws(RegistryError) {
        checks[id]?.note(result.status, at: backend.now)
        checks[id]?.found = result
        given.note(result, of: id)
        guard let check = checks[id] else { return }
        // A write in progress is about to change what the table holds.
        guard isBusy(check.definition.serviceID) || check.isChange(result, at: backend.now) else { return settle(id) }
        let watch = backend.start { [self] in if await backend.sleep(for: Limits.storingTime) { await noteUnstored(id) } }
        defer { watch.cancel() }
        if backlog.unstored[id] != nil { noteUnstored(id) }
        try await store(id, isShown: isReported)
    }

    /// Writes the latest result of a check, unless the table has it.
    func store(_ id: String, isShown: Bool) async throws(RegistryError) {
        guard let service = checks[id]?.definition.serviceID else { return }
        await enter(service)
        defer { leave(service) }
        // During the wait, the check may have been replaced or produced a newer result. Use the latest, so that an earlier TTL expiry does
        // not override a later update.
        guard let check = checks[id], let result = check.found else { return }
        guard check.isChange(result, at: backend.now) else { return settle(id) }
        do throws(RegistryError) {
            try await write([rows.put(check.definition, of: services[check.definition.serviceID]?.name ?? "", result)], isShown: isShown)
        } catch {
            if !isEnding, backlog.unstored[id] == nil {
                backend.log(.warning, "failed to write the result of a health check", ["check": id, "reason": "\(error)"])
            }
            noteUnstored(id)
            throw error
        }
        stored(result, of: id)
    }

    func stored(_ result: CheckResult, of id: String) {
        checks[id]?.written = result
        checks[id]?.writtenAt = backend.now
        guard let found = checks[id]?.found else { return }
        if found.status == result.status { settle(id) } else if backlog.unstored[id] != nil { noteUnstored(id) }
    }

    // MARK: Critical services

    /// Deregisters services whose check has been critical for longer than `DeregisterCriticalServiceAfter`.
    func reap(at now: Instant) async {
        for service in Set(checks.values.filter { $0.isDead(at: now) }.map(\.definition.serviceID)).sorted() {
            await enter(service)
            defer { leave(service) }
            // While earlier services were being removed, this one may have recovered or been registered again.
            guard services[service] != nil,
                let check = (checkIDs[service] ?? []).sorted().first(where: { checks[$0]?.isDead(at: now) == true })
            else { continue }
            do throws(RegistryError) {
                try await remove(service)
                backend.log(
                    .notice, "deregistered a service that was critical for longer than DeregisterCriticalServiceAfter",
                    ["service": service, "check": check])
            } catch {
                backend.log(.warning, "failed to deregister a critical service", ["service": service, "reason": "\(error)"])
            }
        }
    }
}
