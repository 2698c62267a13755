import PatinaCore
import PatinaHost
import Synchronization

/// Keeps the services of this host's containers registered (`docs/guides/containers.md`).
///
/// It reads all containers periodically, and one container after each of its events, which engines may lose. A container that cannot be
/// read keeps its last state, unless an event has said that it ended.
package actor ContainerWatcher {
    enum Limits {
        static let containers = 4_096
        /// Several, so that a container whose inspection hangs does not hold up the others.
        static let concurrentReads = 8
        static let listInterval = Duration.seconds(10)
        static let retryPause = Duration.seconds(1)
        /// Podman may send an event before it has stored the new state, so each event causes a second read after at least this time.
        static let secondReadDelay = Duration.milliseconds(250)
        /// After an event has announced the end of a container, a read has this long to tell how it ended.
        static let endDelay = Duration.seconds(1)
    }

    private struct Findings {
        var status = ContainerStatus()
        var listError: ContainerError?
        var streamError: ContainerError?
        var readProblems: [String: String] = [:]
    }

    package nonisolated var unownedExecutor: UnownedSerialExecutor { reconciler.unownedExecutor }
    private nonisolated let reconciler: ContainerReconciler
    private nonisolated let findings = Mutex(Findings())
    private let backend: any DiscoveryHost
    private let engine: (any ContainerEngine)?
    private let settings: @Sendable () -> ContainerSettings
    private var queue = ContainerReadQueue()
    private var reading: Set<String> = []
    /// The containers that wait for a second read, and whether they have had a further event meanwhile.
    private var rereading: [String: Bool] = [:]
    /// The running containers that do not ask for registration. They are read only once.
    private var ignored: Set<String> = []
    /// The containers whose end was announced, and that have not been read since.
    private var ended: Set<String> = []
    /// The containers whose read in progress began before their end, and may therefore find them running.
    private var overtaken: Set<String> = []
    private var listingDue = Signal()
    private var tasks: [Task<Void, Never>] = []
    private var isStopped = false

    /// Without an engine, the services of containers are deregistered. The settings are read repeatedly, as the host's address may change.
    package init(_ engine: (any ContainerEngine)?, registry: ServiceRegistry, settings: @escaping @Sendable () -> ContainerSettings) {
        (self.engine, self.settings, backend) = (engine, settings, registry.backend)
        reconciler = ContainerReconciler(registry, settings())
    }

    package func start() async {
        await reconciler.restore()
        guard let engine else { return await deregisterAll() }
        guard !isStopped else { return }
        tasks = [
            backend.start { await self.followEvents(of: engine) }, backend.start { await self.keepListing(engine) },
            backend.start { [backend] in repeat { await self.readKnownContainers() } while await backend.sleep(for: Limits.listInterval) },
        ]
    }

    /// The services stay registered, because their containers outlive the agent.
    package func stop() {
        isStopped = true
        for task in tasks { task.cancel() }
        listingDue.complete(false)
    }

    private func deregisterAll() async { for id in await reconciler.containers { await reconciler.update(id, to: nil) } }

    // MARK: Status

    /// Nil if registration is off.
    package nonisolated var status: ContainerStatus? {
        guard engine != nil else { return nil }
        var status = findings.withLock { $0.status }
        (status.services, status.failedContainers) = (reconciler.summary.withLock { $0.services }, containerSymptoms.count)
        return status
    }

    package nonisolated var symptoms: [Symptom] {
        let (list, stream) = findings.withLock { ($0.listError, $0.streamError) }
        if let list {
            let text =
                "cannot list the containers: \(list). Unreadable ones keep their last state. "
                + "Check that the engine runs, and that the agent's user may open containers.socket"
            return [Symptom(.other, text, about: "container engine")]
        }
        let late = stream.map {
            "cannot follow the container engine's events: \($0). Changes take up to \(Symptom.words(Limits.listInterval)) to show. "
                + "Check that containers.socket allows GET /events"
        }
        return (late.map { [Symptom(.other, $0, about: "container events")] } ?? [])
            + Symptom.limited(containerSymptoms, more: "further containers with problems")
    }

    private nonisolated var containerSymptoms: [Symptom] {
        let all = reconciler.summary.withLock { $0.problems }.merging(findings.withLock { $0.readProblems }) { $1 }
        return all.sorted { $0.key < $1.key }.map { Symptom(.other, $0.value, about: "container \($0.key)") }
    }

    /// If this is inlined into an async loop, Swift 6.3 can lock with the ID of the thread that ran before a suspension, and then crashes.
    @inline(never)
    private func withFindings<Value: Sendable>(_ body: (inout Findings) -> Value) -> Value { findings.withLock { body(&$0) } }

    private func recordFailure(_ change: (inout Findings) -> Void) {
        withFindings {
            $0.status.errors += 1
            change(&$0)
        }
    }

    // MARK: Listings and events

    private func keepListing(_ engine: any ContainerEngine) async {
        repeat {
            listingDue = Signal()
            do throws(ContainerError) {
                try await list(engine)
                _ = await backend.wait(for: listingDue, atMost: Limits.listInterval - Limits.retryPause)
            } catch {
                recordFailure { ($0.status.isEngineUp, $0.listError) = (false, error) }
                if backend.mutant == .failedListingTrusted { await deregisterAll() }
            }
        } while await backend.sleep(for: Limits.retryPause)
    }

    private func list(_ engine: any ContainerEngine) async throws(ContainerError) {
        let running = try await engine.list()
        guard running.count <= Limits.containers else { throw ContainerError("more than \(Limits.containers) containers are running") }
        let known = Set(await reconciler.containers)
        let (all, hasRecovered) = (known.union(running), withFindings { $0.listError != nil })
        ignored.formIntersection(running)
        withFindings { found in
            (found.status.isEngineUp, found.listError) = (true, nil)
            if hasRecovered { found.streamError = nil }
            for id in found.readProblems.keys.sorted() where !all.contains(id) { found.readProblems[id] = nil }
        }
        startReads(adding: all.subtracting(hasRecovered ? [] : known).subtracting(ignored))
    }

    /// This does not depend on the listing, which a single stuck container can block.
    private func readKnownContainers() async {
        await reconciler.use(settings())
        var due = Set(await reconciler.containers)
        for id in due.sorted() where backend.mutant == .eventsTrusted {
            guard let container = await reconciler.lastState(of: id) else { continue }
            await reconciler.update(id, to: container)
            due.remove(id)
        }
        startReads(adding: due)
    }

    private func followEvents(of engine: any ContainerEngine) async {
        repeat {
            do throws(ContainerError) {
                let nextLine = try await engine.events()
                withFindings { $0.streamError = nil }
                // Anything may have happened while there was no stream.
                listingDue.complete(true)
                await readKnownContainers()
                while let line = await nextLine() { if let event = ContainerEvent(line) { await handle(event) } }
                // If the engine is down, a listing says so.
                listingDue.complete(true)
            } catch {
                recordFailure { $0.streamError = error }
            }
        } while await backend.sleep(for: Limits.retryPause)
    }

    private func handle(_ event: ContainerEvent) async {
        withFindings { $0.status.events += 1 }
        guard !ignored.contains(event.id) else { return }
        await reconciler.note(event)
        if event.isEnd, await reconciler.knows(event.id) {
            if reading.contains(event.id) { overtaken.insert(event.id) }
            if ended.insert(event.id).inserted {
                backend.start { [backend] in if await backend.sleep(for: Limits.endDelay) { await self.failIfUnread(event.id) } }
            }
        }
        startReads(adding: [event.id], areUrgent: true)
        if rereading.count < Limits.containers, rereading.updateValue(true, forKey: event.id) == nil {
            backend.start { await self.reread(event.id) }
        }
    }

    private func failIfUnread(_ id: String) async {
        var last = await reconciler.lastState(of: id)
        last?.state = .crashed("The container has ended")
        if ended.remove(id) != nil, !isStopped { await reconciler.update(id, to: last) }
    }

    // MARK: Reading containers

    private func reread(_ id: String) async {
        while rereading.updateValue(false, forKey: id) == true, await backend.sleep(for: Limits.secondReadDelay) {
            startReads(adding: [id], areUrgent: true)
        }
        rereading[id] = nil
    }

    /// The reads of one container never overlap, so an older state cannot replace a newer one. An urgent hint that does not fit is dropped,
    /// and the next listing makes up for it.
    private func startReads(adding due: Set<String> = [], areUrgent: Bool = false) {
        if !areUrgent || queue.count < Limits.containers { queue.add(due, areUrgent: areUrgent) }
        while let engine, !isStopped, reading.count < Limits.concurrentReads, let id = queue.next(except: reading) {
            guard !ignored.contains(id) else { continue }
            reading.insert(id)
            backend.start { await self.read(id, from: engine) }
        }
    }

    private func read(_ id: String, from engine: any ContainerEngine) async {
        defer {
            reading.remove(id)
            overtaken.remove(id)
            startReads()
        }
        do throws(ContainerError) {
            let container = try await engine.inspect(id)
            let isIgnored = container?.labels.asksForRegistration(await reconciler.settings) == false
            guard !overtaken.contains(id) else { return }
            ended.remove(id)
            await reconciler.update(id, to: isIgnored ? nil : container)
            // The reconciler forgets a container at the first update after its last service is gone.
            if isIgnored, ignored.count < Limits.containers, await !reconciler.knows(id) { ignored.insert(id) }
            withFindings { $0.readProblems[id] = nil }
        } catch {
            let last = await reconciler.lastState(of: id)
            let problem = "cannot inspect the container \(last?.name ?? id): \(error). It keeps its last state: see the engine's log"
            recordFailure { if $0.readProblems.count < Limits.containers { $0.readProblems[id] = problem } }
        }
    }
}
