import Glibc
import PatinaAccess
import PatinaCore
import PatinaIO
import PatinaJSON
import PatinaStore

/// Starts and shuts down the service registry.
extension ServiceRegistry {
    /// Restores the stored registrations and starts their checks.
    public func start() async {
        await open()
        guard !isEnding else { return }
        // Compact now, so that an older release can read the file even if this process is killed.
        await tidy()
        // `stop` may have run meanwhile, and would not cancel tasks that are started now.
        guard !isEnding else { return }
        for id in checks.keys.sorted() where checks[id]?.task == nil { run(id) }
        reaper = Task { [weak self, rounds] in
            var pause = rounds.first
            while !Task.isCancelled {
                try? await Task.sleep(for: pause)
                pause = await self?.runRound() ?? rounds.pause
            }
        }
    }

    /// - Returns: the time until the next round.
    private func runRound() async -> Duration {
        await reap(at: rounds.now())
        await checkHostNames()
        await reconcileRows()
        await markUnregistered(isDue: hasNamesakes == true)
        await reconcileDetails(knowsMembers: backend.availability.current.isCurrent)
        await claimAgentNames()
        await removeForgottenHosts()
        // After a quick rebuild, the member with this host's name is a predecessor that is about to be declared down.
        let isEarly = firstCheck.map { rounds.now() - $0 < rounds.pause } ?? false
        return hasLiveNamesake && isEarly ? min(rounds.pause, .seconds(1)) : rounds.pause
    }

    public func stop() async {
        isEnding = true
        reaper?.cancel()
        for check in checks.values { check.task?.cancel() }
        await tidy()
    }

    /// Compacts the journal, so that an older release can read it.
    private func tidy() async {
        _ = await onThread { [journal] in Result { () throws(SystemError) in try journal.tidy() } }
    }

    func load() async {
        let entries: [(key: ServiceJournal.Key, value: JSONValue)]
        do throws(ServiceJournal.Damage) { entries = try journal.load() } catch {
            knowsAll = false
            let kept = "\(journal.path)-unreadable"
            // Otherwise the next registration would overwrite it.
            let isKept = rename(journal.path, kept) == 0
            logger.error(
                "failed to read the registered services, so their checks are not running: register them again",
                metadata: ["path": isKept ? kept : journal.path, "reason": error.reason])
            return
        }
        var foreignCommands: [String] = []
        for (key, value) in entries {
            do throws(RegistryError) {
                switch key.kind {
                case .service:
                    var service = try ServiceDefinition(stored: value)
                    for check in service.checks { remember(check, .service) }
                    service.checks = []
                    services[service.id] = service
                    given.put(service)
                case .check, .ownCheck:
                    let check = try CheckDefinition(stored: value)
                    if key.kind == .check, check.hasCommand { foreignCommands.append(check.id) } else { remember(check, key.kind) }
                }
            } catch {
                knowsAll = false
                logger.error(
                    "a stored service or check definition is no longer valid: register it again",
                    metadata: ["id": key.id, "reason": "\(error)"])
            }
        }
        await keepName()
        await reconcileRows()
        await reconcileDetails(knowsMembers: false)
        for id in checks.keys { if let status = checks[id]?.result.status { checks[id]?.note(status, at: .now) } }
        await forget(foreignCommands)
    }

    private func remember(_ check: CheckDefinition, _ kind: ServiceJournal.Kind) {
        // Files of older releases can list one check under two services. The last one wins.
        if let old = checks[check.id] { checkIDs[old.definition.serviceID]?.remove(check.id) }
        checks[check.id] = RegisteredCheck(check, kind)
        checkIDs[check.serviceID, default: []].insert(check.id)
        given.put(check)
    }

    /// Removes script checks that were registered over HTTP. Older releases accepted them if the key was spelled differently.
    private func forget(_ foreignCommands: [String]) async {
        guard !foreignCommands.isEmpty else { return }
        for id in foreignCommands {
            logger.warning("removed a script check that was registered over HTTP, which is not allowed", metadata: ["check": "\(id)"])
        }
        do {
            try await write(foreignCommands.map(rows.deletion(ofCheck:)))
            try await forget(foreignCommands.map { (ServiceJournal.Key(kind: .check, id: $0), nil) })
        } catch {
            logger.warning("failed to delete the rows of a removed check", metadata: ["reason": "\(error)"])
        }
    }
}

/// Runs blocking work on a thread of its own.
func onThread<Result: Sendable>(_ body: @escaping @Sendable () -> Result) async -> Result {
    await withCheckedContinuation { continuation in startThread(named: "patina-services") { continuation.resume(returning: body()) } }
}
