import PatinaHost
import PatinaProtocol
import Testing

@testable import PatinaSimDisk
@testable import PatinaStore

/// Power losses after each disk operation of interactive transactions that share syncs.
@Suite struct LeaseCrashPointTests {
    /// Transaction n inserts the rows n and -n.
    private final class Recording: LeaseDriver {
        let disk = CrashWorkload.disk()
        var now = Instant.zero
        /// The transactions that somebody has learned of, with the number of disk operations before that.
        var revealed: [(number: Int, position: Int)] = []
        var committed: Set<Int> = []

        func shielded(_ body: () -> Void) { body() }

        func publish(_ results: [(lease: Int, result: Result<TransactionOutcome, StoreError>)]) {
            for case (let number, .success) in results { reveal(number) }
        }

        func reveal(_ number: Int) { revealed.append((number, disk.recording?.count ?? 0)) }
    }

    private func open(_ disk: SimulatedDisk) throws -> Store {
        var options = StoreOptions()
        (options.simulated, options.synchronous, options.identity) = (true, .full, CrashWorkload.actor)
        return try Store(disk.location("db"), options: options)
    }

    /// Runs turns of three leases. The third client does something else in each.
    private func record(_ run: Recording, in store: Store, mutant: HostMutant?) throws {
        for round in 0..<6 {
            let turn = LeaseTurn(store, CommitSchedule(now: run.now), driver: run, mutant: mutant)
            let last = 3 * round + 3
            for number in (last - 2)...last {
                try turn.begin(by: nil)
                for key in [number, -number] { _ = try turn.run([Statement("INSERT INTO t VALUES (\(key), 0)")]).get() }
                run.committed.insert(number)
                if number < last { turn.finish(number) }
            }
            switch round {
            case 1:
                run.now = run.now + .milliseconds(2)
                try turn.wait()
            case 2, 3:
                let verb = round == 2 ? "SELECT * FROM t" : "UPDATE t SET v = 1"
                _ = try turn.run([Statement("\(verb) WHERE id = \(last - 1)")]).get()
                run.reveal(last - 1)
            case 4, 5:
                // An interrupt has this effect.
                if round == 5 { store.connection.rollBack() }
                run.committed.remove(last)
                turn.fail(last, .interrupted)
                continue
            default: break
            }
            turn.finish(last)
            turn.close()
        }
    }

    private func firstViolation(mutant: HostMutant?) throws -> String? {
        let run = Recording()
        run.disk.recording = []
        let store = try open(run.disk)
        defer { withExtendedLifetime(run) { store.close() } }
        _ = try store.applySchema([SchemaFile(path: "s", text: "CREATE TABLE t (id INTEGER PRIMARY KEY NOT NULL, v)")])
        let (start, syncs) = (run.disk.recording?.count ?? 0, run.disk.logSyncs)
        try record(run, in: store, mutant: mutant)
        guard Set(run.revealed.map(\.number)) == run.committed else { return "a finished transaction was undone" }
        if mutant == nil { #expect(run.disk.logSyncs - syncs == 9 && run.committed.count == 16) }
        var (content, random) = (DiskContent(), Random(seed: 11))
        let disk = CrashWorkload.disk()
        for (position, operation) in zip(1..., run.disk.recording ?? []) {
            content.apply(operation)
            guard position >= start else { continue }
            disk.replaceAll(with: content.after(.draw(using: &random), using: &random))
            let keys = try keys(on: disk)
            if keys.contains(where: { !keys.contains(-$0) || !run.committed.contains(abs($0)) }) { return "uncommitted rows survived" }
            if run.revealed.contains(where: { $0.position <= position && !keys.contains($0.number) }) { return "a revealed write was lost" }
        }
        return nil
    }

    private func keys(on disk: SimulatedDisk) throws -> [Int] {
        let store = try open(disk)
        defer {
            disk.endProcess()
            store.close()
        }
        #expect(try store.verify().isEmpty)
        let query = try store.connection.statement("SELECT id FROM t")
        var keys: [Int] = []
        while try query.step() { keys.append(Int(query.integer(0))) }
        return keys
    }

    @Test("crash points: interactive transactions that share a sync are atomic, and durable once anybody knows of them")
    func sound() throws { #expect(try firstViolation(mutant: nil) == nil) }

    @Test("crash points: each missing guard of a shared sync is noticed")
    func mutants() throws {
        #expect(try firstViolation(mutant: .publishedBeforeSync) == "a revealed write was lost")
        #expect(try firstViolation(mutant: .unsyncedRowsRead) == "a revealed write was lost")
        #expect(try firstViolation(mutant: .finishedNotRestored) == "a finished transaction was undone")
    }
}
