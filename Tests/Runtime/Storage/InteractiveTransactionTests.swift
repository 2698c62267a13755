import PatinaAccess
import PatinaHost
import PatinaIO
import PatinaProtocol
import PatinaSim
import PatinaStore
import Testing

@testable import PatinaRuntime

/// Goal: transactions that wait for their client are atomic, and cannot stall the writer. Method: one runtime on a file, no network.
@Suite struct InteractiveTransactionTests {
    private func withNode(_ body: (NodeRuntime, any SessionSQLAccess) async throws -> Void) async throws {
        let directory = try TemporaryDirectory()
        let runtime = try await NodeRuntime.start(.forTest(directory.file("a.db")), logger: .silent, binding: LoopbackNetwork().binding)
        try await runtime.prepareSessions()
        try await body(runtime, runtime.sessionSQL(for: .anonymous))
        await runtime.shutdown()
        withExtendedLifetime(directory) {}
    }

    private static let patient = SQLTransactionKind.write(LeaseTerms(holder: "a test", contention: .seconds(600)))
    private static let count = Statement("SELECT count(*) FROM items")

    @Test("lease: only the transaction sees its rows, and what survives its savepoints becomes one version")
    func savepoints() async throws {
        try await withNode { runtime, access in
            let lease = access.begin(Self.patient) { _ in }
            try await lease.run(.insert(1), Statement("SAVEPOINT a"), .insert(2))
            await #expect(throws: StoreError.self) { try await lease.run(.insert(1)) }
            try await lease.run(Statement("ROLLBACK TO a"), .insert(3))
            #expect(try await lease.run(Self.count).last?.rows?.rows == [[.integer(2)]])
            #expect(try await runtime.count() == 0)
            #expect(try await lease.commit().version == 1)
            #expect(try await runtime.rows("SELECT id FROM items ORDER BY id") == [[.integer(1)], [.integer(3)]])
            try await eventually("the node was told") { await runtime.status()?.counters.versionsCommitted == 1 }
        }
    }

    @Test("lease: an idle client loses its transaction when another write waits")
    func expiry() async throws {
        try await withNode { runtime, access in
            let lease = access.begin(.write(LeaseTerms(holder: "a test", contention: .milliseconds(20)))) { _ in }
            try await lease.run(.insert(1))
            lease.setWaitingForClient(true)
            let other = try await runtime.transact([.insert(2)], timeout: nil)
            #expect(other.version == 1)
            #expect(lease.abortion?.description.contains("lease_timeout") == true)
            await #expect(throws: StoreError.self) { try await lease.commit() }
            #expect(try await runtime.rows("SELECT id FROM items") == [[.integer(2)]])
        }
    }

    @Test("lease: a timeout spares the transaction if the statement only reads")
    func timeouts() async throws {
        try await withNode { runtime, access in
            let lease = access.begin(Self.patient) { _ in }
            try await lease.run(.insert(1))
            await #expect(throws: StoreError.interrupted) { try await lease.run(.endlessWork, timeout: .milliseconds(20)) }
            #expect(lease.abortion == nil)
            try await lease.run(.insert(2))
            await #expect(throws: StoreError.interrupted) { try await lease.run(.endlessWrite, timeout: .milliseconds(20)) }
            #expect(lease.abortion == .interrupted)
            #expect(try await runtime.transact([.insert(3)], timeout: nil).version == 1)
            #expect(try await runtime.count() == 1)
        }
    }

    @Test("lease: a rollback frees the writer, and withdraws a lease that still waits for it")
    func rollBack() async throws {
        try await withNode { runtime, access in
            let first = access.begin(Self.patient) { _ in }
            try await first.run(.insert(1))
            let second = access.begin(Self.patient) { _ in }
            second.rollBack()
            #expect(second.abortion == .interrupted)
            first.rollBack()
            #expect(try await runtime.transact([.insert(2)], timeout: nil).version == 1)
            #expect(try await runtime.count() == 1)
        }
    }

    @Test("lease: a token without write rights cannot take the writer, and sees only its tables")
    func rights() async throws {
        try await withNode { runtime, access in
            #expect(access.schema().declared.tables.map(\.name).contains("items"))
            let mailbox = RuntimeSQLAccess(node: runtime, bearer: Bearer(Rights(name: "nothing"))).begin(Self.patient) { _ in }
            #expect(mailbox.abortion?.isForbidden == true)
            #expect(mailbox.schema.declared.tables.isEmpty)
        }
    }

    @Test("snapshot: it does not see later writes, refuses its own, and waits if too many are open")
    func snapshot() async throws {
        try await withNode { runtime, access in
            let snapshots = (0..<ReadSnapshots.limit).map { _ in access.begin(.snapshot) { _ in } }
            let (withdrawn, waiting) = (access.begin(.snapshot) { _ in }, access.begin(.snapshot) { _ in })
            withdrawn.rollBack()
            #expect(withdrawn.abortion == .interrupted)
            #expect(try await snapshots[0].run(Self.count).last?.rows?.rows == [[.integer(0)]])
            _ = try await runtime.transact([.insert(1)], timeout: nil)
            #expect(try await snapshots[0].run(Self.count).last?.rows?.rows == [[.integer(0)]])
            await #expect(throws: StoreError.notReadOnly) { try await snapshots[0].run(.insert(2)) }
            #expect(try await snapshots[0].commit().version == nil)
            #expect(try await waiting.run(Self.count).last?.rows?.rows == [[.integer(1)]])
            for snapshot in snapshots + [waiting] { snapshot.rollBack() }
            try await eventually("all snapshots have ended") { runtime.readers.snapshots.isEmpty }
        }
    }

    @Test("lease budget: short pauses add up, but only while others wait")
    func budget() {
        var now = Instant.zero
        var budget = LeaseBudget(contention: .seconds(1), turn: .seconds(60), now: now)
        func pause(isWanted: Bool) {
            now = now + .milliseconds(600)
            budget.waited(until: now, isWanted: isWanted, hasRequest: true)
        }
        for _ in 0..<10 { pause(isWanted: false) }
        pause(isWanted: true)
        budget.ran(until: now + .seconds(30), isWanted: true)
        now = now + .seconds(30)
        #expect(budget.excess == nil)
        #expect(budget.turn == .milliseconds(29_400))
        pause(isWanted: true)
        #expect(budget.excess != nil)
    }

    @Test("lease budget: the pauses of a migration do not add up")
    func migrationBudget() {
        var budget = LeaseBudget(contention: .seconds(1), turn: .seconds(60), now: .zero)
        budget.holdsOtherHosts = true
        for step in Int64(1)...80 { budget.waited(until: .zero + .milliseconds(500 * step), isWanted: true, hasRequest: true) }
        #expect(budget.excess == nil)
        budget.waited(until: .zero + .seconds(42), isWanted: true, hasRequest: false)
        #expect(budget.excess != nil)
    }

    @Test("lease budget: housekeeping waits longer, and preparing a request is not idling")
    func patientBudget() {
        var budget = LeaseBudget(contention: .seconds(1), turn: .seconds(60), now: .zero)
        budget.waited(until: .zero + .seconds(20), isWanted: true, clientWait: .zero, hasRequest: true)
        budget.waited(until: .zero + .seconds(49), isWanted: true, isUrgent: false, hasRequest: true)
        #expect(budget.excess == nil)
        budget.waited(until: .zero + .seconds(51), isWanted: true, isUrgent: false, hasRequest: true)
        #expect(budget.excess != nil)
    }

    private final class Host: FunctionHost {
        struct Refusal: Error {}

        final class Joined: HostedAggregate, HostedRows {
            var values: [Value] = []
            func step(_ arguments: [Value]) { values += arguments }
            func value() -> Value { .text(values.map { if case .integer(let number) = $0 { "\(number)" } else { "?" } }.joined()) }
            func next() -> [Value]? { values.isEmpty ? nil : [values.removeFirst()] }
        }

        func call(_ function: Int, _ arguments: [Value]) throws -> Value {
            guard function == 1 else { throw Refusal() }
            return .integer(Int64(arguments.count))
        }

        func aggregate(_ function: Int) -> any HostedAggregate { Joined() }

        func rows(_ function: Int, _ arguments: [Value]) -> any HostedRows {
            let rows = Joined()
            rows.step(arguments)
            return rows
        }
    }

    @Test("hosted functions: scalars, rows and moving frames reach the host, but only with its handle")
    func hostedFunctions() async throws {
        try await withNode { runtime, _ in
            let binding = FunctionBinding(Host())
            func rows(_ sql: String, handle: Value? = nil) async throws -> [Value] {
                let outcome = try await runtime.transact([Statement(sql, .positional([handle ?? binding.handle]))], timeout: nil)
                return outcome.results[0].rows?.rows.map { $0[0] } ?? []
            }
            #expect(try await rows("SELECT patina_call(?1, 1, 'a', NULL)") == [.integer(2)])
            #expect(try await rows("SELECT c0 FROM patina_rows(?1, 0, 7, NULL)") == [.integer(7), .null])
            let moving = "SELECT patina_aggregate(?1, 0, c0) OVER (ORDER BY c0 ROWS 1 PRECEDING) FROM patina_rows(?1, 0, 1, 2, 3)"
            #expect(try await rows(moving) == [.text("1"), .text("12"), .text("23")])
            await #expect(throws: StoreError.self) { try await rows("SELECT patina_call(?1, 2)") }
            #expect(binding.takeFailure() is Host.Refusal)
            await #expect(throws: StoreError.self) { try await rows("SELECT patina_call(?1, 1)", handle: .integer(1)) }

            let ordered = ["-Infinity", "-10", "-9.5", "-0.01", "0.00", "0.5", "1.25", "1.3", "10", "Infinity", "NaN"]
            let list = ordered.reversed().map { "('\($0)')" }.joined(separator: ", ")
            let sorted = try await rows(
                "SELECT column1 FROM (VALUES \(list)) WHERE ?1 ORDER BY 1 COLLATE patina_decimal", handle: .integer(1))
            #expect(sorted == ordered.map { .text($0) })
            #expect(try await rows("SELECT '1.50' = '1.5' COLLATE patina_decimal WHERE ?1", handle: .integer(1)) == [.integer(1)])
        }
    }
}

extension SQLTransaction {
    @discardableResult
    fileprivate func run(_ statements: Statement..., timeout: Duration? = nil) async throws -> [StatementResult] {
        try await withCheckedContinuation { answer in run(statements, timeout: timeout) { answer.resume(returning: $0) } }.get()
    }

    fileprivate func commit() async throws -> TransactionOutcome {
        try await withCheckedContinuation { answer in commit(with: nil) { answer.resume(returning: $0) } }.get()
    }
}
