import PatinaCore

/// Runs health checks and publishes their results.
extension ServiceRegistry {
    // MARK: Starting and stopping checks

    /// Starts a check. If its ID is already registered, its state is kept, so that registering a service again does not make it unhealthy.
    func begin(_ check: CheckDefinition, _ kind: ServiceJournal.Kind) {
        var new = RegisteredCheck(check, kind)
        if let old = checks[check.id] {
            checkIDs[old.definition.serviceID]?.remove(check.id)
            (new.written, new.found, new.writtenAt, new.streak) = (old.written, old.found, old.writtenAt, old.streak)
            if old.definition == check { new.task = old.task } else { old.task?.cancel() }
        } else {
            new.written = CheckResult(check.status, "")
        }
        // Registering again shows that the check is still wanted, so its timers restart.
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
            if case .heartbeat(let timeout) = check.probe {
                while !Task.isCancelled, let rest = await self?.silence(of: id, timeout) { try? await Task.sleep(for: rest) }
                return
            }
            var (rhythm, random) = (CheckSchedule(every: check.interval, among: count), SystemRandomNumberGenerator())
            while true {
                try? await Task.sleep(for: rhythm.pause(&random))
                guard !Task.isCancelled, let result = await probe.run(check), !Task.isCancelled else { return }
                await self?.found(result, of: id)
            }
        }
    }

    // MARK: Results

    /// Marks a TTL check as critical if it has expired.
    ///
    /// - Returns: the time until the next test.
    private func silence(of id: String, _ timeout: Duration) async -> Duration {
        let rest = (checks[id]?.heardAt ?? .zero) + timeout - .now
        if rest > .zero { return rest }
        await take(CheckResult(.critical, "TTL expired"), of: id)
        return timeout
    }

    private func found(_ result: CheckResult, of id: String) async {
        guard let check = checks[id]?.definition, let settled = checks[id]?.streak.count(result, of: check) else { return }
        await take(settled, of: id)
    }

    /// - Parameter isReported: a client is waiting for the result to become visible.
    func take(_ result: CheckResult, of id: String, isReported: Bool = false) async {
        checks[id]?.note(result.status, at: .now)
        checks[id]?.found = result
        given.note(result, of: id)
        // A write in progress is about to change what the table holds.
        guard let service = checks[id]?.definition.serviceID, isBusy(service) || checks[id]?.isChange(result) == true else { return }
        await enter(service)
        defer { leave(service) }
        // During the wait, the check may have been replaced or produced a newer result. Use the latest, so that an earlier TTL expiry does
        // not override a later update.
        guard let check = checks[id], let result = check.found, check.isChange(result), !Task.isCancelled else { return }
        do throws(RegistryError) {
            try await write([rows.put(check.definition, of: services[check.definition.serviceID]?.name ?? "", result)], isShown: isReported)
            checks[id]?.written = result
            checks[id]?.writtenAt = .now
        } catch {
            if !isEnding { logger.warning("failed to write the result of a health check", metadata: ["check": id, "reason": "\(error)"]) }
        }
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
                logger.notice(
                    "deregistered a service that was critical for longer than DeregisterCriticalServiceAfter",
                    metadata: ["service": service, "check": check])
            } catch {
                logger.warning("failed to deregister a critical service", metadata: ["service": service, "reason": "\(error)"])
            }
        }
    }
}
