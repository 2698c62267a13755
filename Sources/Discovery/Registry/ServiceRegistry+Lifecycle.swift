import PatinaCore
import PatinaHost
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
        let rounds = backend.start { [weak self, backend, rounds] in
            var pause = rounds.first
            while await backend.sleep(for: pause), await self?.runRound() != nil { pause = rounds.pause }
        }
        let timekeeper = backend.start { await self.keepTimes() }
        self.timekeeper = timekeeper
        tasks = [rounds, timekeeper, backend.start { await self.failUnverifiedChecks() }, backend.start { await self.keepRows() }]
    }

    /// Waits until the stored registrations are read, and the host knows whether their results are fresh. This needs no database.
    package func restore() async {
        let restoring = restoring ?? backend.start { await self.load() }
        self.restoring = restoring
        await restoring.value
    }

    /// Also waits until the tables are reconciled with them.
    func open() async {
        let opening = opening ?? backend.start { await self.reconcileStored() }
        self.opening = opening
        await opening.value
    }

    /// Whether a file has any registrations. False if it cannot be read.
    package static func hasRegistrations(in file: any LocalFile) -> Bool { (try? ServiceJournal(file).load())?.isEmpty == false }

    func runRound() async {
        await reap(at: backend.now)
        await checkHostNames()
        await reconcileOwnNode()
        await reconcileRows()
        await confirmMaintenance()
        await markUnregistered(isDue: hasNamesakes == true)
        await reconcileDetails(knowsMembers: backend.availability.current.mayRepairCatalog)
        await claimAgentNames()
        await removeForgottenHosts()
    }

    public func stop() async {
        await failAwaitedChecks()
        isEnding = true
        for task in tasks + checks.keys.sorted().compactMap({ checks[$0]?.task }) { task.cancel() }
        await timekeeper?.value
        await tidy()
    }

    /// Compacts the journal, so that an older release can read it.
    func tidy() async {
        _ = await backend.runBlocking { [journal] in Result { () throws(FileFailure) in try journal.tidy() } }
    }

    private func load() {
        defer { judgeStoredResults(CheckTimes.read(timesFile)) }
        let entries: [(key: ServiceJournal.Key, value: JSONValue)]
        do throws(FileFailure) { entries = try journal.load() } catch {
            knowsAll = false
            // Otherwise the next registration would overwrite it.
            let path = journal.file.setAside() ?? journal.file.path
            backend.log(
                .error, "failed to read the registered services, so their checks are not running: register them again",
                ["path": path, "reason": error.reason])
            return
        }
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
                case .maintenance: maintenanceReasons[key.id] = value["Reason"]?.string ?? ""
                }
            } catch {
                knowsAll = false
                backend.log(
                    .error, "a stored service or check definition is no longer valid: register it again",
                    ["id": key.id, "reason": "\(error)"])
            }
        }
    }

    private func reconcileStored() async {
        await restore()
        await keepName()
        await reconcileRows()
        await reconcileDetails(knowsMembers: false)
        // unordered: each check is handled by itself.
        for id in checks.keys { if let status = checks[id]?.result.status { checks[id]?.note(status, at: backend.now) } }
        await forget(foreignCommands)
    }

    private func remember(_ check: CheckDefinition, _ kind: ServiceJournal.Kind) {
        // Files of older releases can list one check under two services. The last one wins.
        if let old = checks[check.id] { checkIDs[old.definition.serviceID]?.remove(check.id) }
        checks[check.id] = RegisteredCheck(check, kind, now: backend.now)
        checks[check.id]?.isRestored = true
        checkIDs[check.serviceID, default: []].insert(check.id)
        given.put(check)
    }

    /// Removes script checks that were registered over HTTP. Older releases accepted them if the key was spelled differently.
    private func forget(_ foreignCommands: [String]) async {
        guard !foreignCommands.isEmpty else { return }
        for id in foreignCommands {
            backend.log(.warning, "removed a script check that was registered over HTTP, which is not allowed", ["check": "\(id)"])
        }
        do {
            try await write(foreignCommands.map(rows.deletion(ofCheck:)))
            try await forget(foreignCommands.map { (ServiceJournal.Key(kind: .check, id: $0), nil) })
        } catch {
            backend.log(.warning, "failed to delete the rows of a removed check", ["reason": "\(error)"])
        }
    }
}
