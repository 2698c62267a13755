import Glibc
import PatinaAccess
import PatinaCore
import PatinaIO
import PatinaJSON
import PatinaStore

/// The beginning and the end.
extension ServiceRegistry {
    /// Goes on with what was registered before.
    public func start() async {
        await open()
        guard !isEnding else { return }
        // Should this process be killed, the build before this one finds all that was registered until now.
        await tidy()
        // The end may have come meanwhile, and would find nothing to end.
        guard !isEnding else { return }
        for id in checks.keys.sorted() where checks[id]?.task == nil { run(id) }
        reaper = Task { [weak self, rounds] in
            var pause = rounds.first
            while !Task.isCancelled {
                try? await Task.sleep(for: pause)
                pause = rounds.pause
                await self?.reap(at: rounds.now())
                await self?.lookAtNames()
                await self?.putRowsRight()
            }
        }
    }

    public func stop() async {
        isEnding = true
        reaper?.cancel()
        for check in checks.values { check.task?.cancel() }
        await tidy()
    }

    /// Has the build before this one read the file of definitions too.
    private func tidy() async {
        _ = await onThread { [journal] in Result { () throws(SystemError) in try journal.tidy() } }
    }

    func load() async {
        let entries: [(key: ServiceJournal.Key, value: JSONValue)]
        do throws(ServiceJournal.Damage) { entries = try journal.load() } catch {
            knowsAll = false
            let kept = "\(journal.path)-unreadable"
            // Else the next registration would write over it.
            let isKept = rename(journal.path, kept) == 0
            logger.error(
                "registered services cannot be read, and are not checked: register them again",
                metadata: ["path": isKept ? kept : journal.path, "reason": error.reason])
            return
        }
        var foreignCommands: [String] = []
        for (key, value) in entries {
            do throws(RegistryFault) {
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
                    "what was registered cannot be used any more: register it again", metadata: ["id": key.id, "reason": "\(error)"])
            }
        }
        await keepName()
        await putRowsRight()
        for id in checks.keys { if let status = checks[id]?.result.status { checks[id]?.note(status, at: .now) } }
        await forget(foreignCommands)
    }

    private func remember(_ check: CheckDefinition, _ kind: ServiceJournal.Kind) {
        // Files of earlier builds may have one check with two services: the last one has it.
        if let old = checks[check.id] { checkIDs[old.definition.serviceID]?.remove(check.id) }
        checks[check.id] = RegisteredCheck(check, kind)
        checkIDs[check.serviceID, default: []].insert(check.id)
        given.put(check)
    }

    /// Only callers register checks by themselves, and agents before this one took commands of them that were spelled otherwise.
    private func forget(_ foreignCommands: [String]) async {
        guard !foreignCommands.isEmpty else { return }
        for id in foreignCommands {
            logger.warning("a check is taken away: somebody had registered a command to run over HTTP", metadata: ["check": "\(id)"])
        }
        do {
            try await write(foreignCommands.map(rows.deletion(ofCheck:)))
            try await forget(foreignCommands.map { (ServiceJournal.Key(kind: .check, id: $0), nil) })
        } catch {
            logger.warning("what a removed check found stays in the tables", metadata: ["reason": "\(error)"])
        }
    }
}

/// For what blocks.
func onThread<Result: Sendable>(_ body: @escaping @Sendable () -> Result) async -> Result {
    await withCheckedContinuation { continuation in startThread(named: "patina-services") { continuation.resume(returning: body()) } }
}
