import PatinaProtocol
import Testing

@testable import PatinaSim
@testable import PatinaSimEngine
@testable import PatinaSimScenario

/// Every checker is shown a state that it must refuse, beside the state that it must accept.
@Suite struct CheckerTests {
    private let alice = ActorID(high: 1, low: 1)
    private let bob = ActorID(high: 2, low: 2)

    private func ledger(_ entries: (ActorID, ClosedRange<UInt64>)...) -> VersionLedger {
        var ledger = VersionLedger()
        for (actor, versions) in entries { ledger.apply(.completed(actor, versions: versions)) }
        return ledger
    }

    private func upsert(_ key: UInt64, _ number: UInt64, columns: UInt64 = 0b11) -> RowWrite {
        RowWrite(table: 0, key: key, number: number, kind: .upsert(columns: columns))
    }

    private func delete(_ key: UInt64, _ number: UInt64) -> RowWrite { RowWrite(table: 0, key: key, number: number, kind: .delete) }

    // MARK: converged

    @Test("checker converged: equal digests agree, one other does not")
    func agreement() throws {
        let same = Fingerprint(high: 1, low: 2)
        #expect(Agreement.difference(in: "the rows", among: []) == nil)
        #expect(Agreement.difference(in: "the rows", among: [(0, same), (1, same), (4, same)]) == nil)
        let difference = try #require(
            Agreement.difference(in: "the rows", among: [(0, same), (1, same), (4, Fingerprint(high: 1, low: 3))]))
        #expect(difference.contains("the rows differ: 2 groups") && difference.contains("node:4") && difference.contains("1 of 3"))
    }

    // MARK: caught-up

    @Test("checker caught-up: what any node knew at the start must be known to all, later versions need not")
    func caughtUp() throws {
        var goal = GoalTracker(begun: .zero, nodes: 2, ledgers: [ledger((alice, 1...3)), ledger((alice, 2...5), (bob, 1...1))])
        let everything = goal.missing(at: 0, ledger((alice, 1...5), (bob, 1...9)))
        #expect(everything == nil)
        let withoutFive = goal.missing(at: 1, ledger((alice, 1...4), (bob, 1...1)))
        #expect(try #require(withoutFive).contains("{5} of"))
        let withoutBob = goal.missing(at: 1, ledger((alice, 1...5)))
        #expect(try #require(withoutBob).contains("{1} of"))
        let atLast = goal.missing(at: 1, ledger((alice, 1...5), (bob, 1...1)))
        #expect(atLast == nil)
    }

    @Test("checker caught-up: a version that is there in part only is not known")
    func partialIsNotKnown() throws {
        var goal = GoalTracker(begun: .zero, nodes: 1, ledgers: [ledger((alice, 1...2))])
        var partial = ledger((alice, 1...1))
        partial.apply(.buffered(try #require(ChunkID(actor: alice, version: 2, sequences: 0...4, lastSequence: 9))))
        let lacking = goal.missing(at: 0, partial)
        #expect(lacking != nil)
    }

    // MARK: no-acked-write-lost

    @Test("checker no-acked-write-lost: a version that a ledger lacks is named")
    func lostVersion() throws {
        var record = AcknowledgedWrites()
        for version in 1...4 as ClosedRange<UInt64> { record.record(host: 0, actor: alice, version: version, rows: []) }
        record.record(host: 1, actor: bob, version: 1, rows: [])
        #expect(record.missing(from: ledger((alice, 1...4), (bob, 1...1))) == nil)
        #expect(record.missing(from: ledger((alice, 1...9), (bob, 1...2))) == nil)
        #expect(try #require(record.missing(from: ledger((alice, 1...3), (bob, 1...1)))).contains("{4} of node:0"))
        #expect(try #require(record.missing(from: ledger((alice, 1...4)))).contains("node:1"))
        #expect(record.missing(from: ledger((alice, 1...4)), onlyHost: 0) == nil)
    }

    @Test("checker no-acked-write-lost: the last write of some node is right, an earlier one is not")
    func lostCell() throws {
        var record = AcknowledgedWrites()
        record.record(host: 0, actor: alice, version: 1, rows: [upsert(7, 1)])
        record.record(host: 1, actor: bob, version: 1, rows: [upsert(7, 2)])
        record.record(host: 0, actor: alice, version: 2, rows: [upsert(7, 3, columns: 0b01)])
        // Either writer may have won each column; the second column's last write by node 0 is number 1.
        for marks in [[3, 2], [2, 2], [3, 1], [2, 1]] as [[UInt64]] { #expect(record.wrong(table: 0, rows: [(7, marks)]) == nil) }
        #expect(try #require(record.wrong(table: 0, rows: [(7, [1, 2])])).contains("the same node wrote 3"))
        #expect(try #require(record.wrong(table: 0, rows: [(7, [9, 2])])).contains("never acknowledged"))
        // Write 3 did not touch the second column.
        #expect(record.wrong(table: 0, rows: [(7, [3, 3])]) != nil)
        // A default holds no mark and proves nothing.
        #expect(record.wrong(table: 0, rows: [(7, [0, 0])]) == nil)
    }

    @Test("checker no-acked-write-lost: a row may be gone only when it was deleted for good")
    func lostRow() throws {
        var record = AcknowledgedWrites()
        record.record(host: 0, actor: alice, version: 1, rows: [upsert(7, 1)])
        #expect(try #require(record.wrong(table: 0, rows: [])).contains("key 7 is missing"))
        record.record(host: 1, actor: bob, version: 1, rows: [delete(7, 2)])
        #expect(record.wrong(table: 0, rows: []) == nil)
        // Bob wrote the row again: his own deletion explains nothing any more.
        record.record(host: 1, actor: bob, version: 2, rows: [upsert(7, 3)])
        #expect(record.wrong(table: 0, rows: []) != nil)
        #expect(record.wrong(table: 0, rows: [(7, [3, 3])]) == nil)
    }

    @Test("checker no-acked-write-lost: what a node wrote before its own deletion must not come back")
    func resurrected() throws {
        var record = AcknowledgedWrites()
        record.record(host: 0, actor: alice, version: 1, rows: [upsert(7, 1)])
        record.record(host: 0, actor: alice, version: 2, rows: [delete(7, 2)])
        #expect(record.wrong(table: 0, rows: []) == nil)
        #expect(record.wrong(table: 0, rows: [(7, [1, 1])]) != nil)
    }

    // MARK: What nodes know of versions

    @Test("checker gaps-well-formed: a version that is there in full and not merged waits for a schema, where the store says so, too")
    func waitingVersion() throws {
        func ledger(_ parts: ClosedRange<UInt64>) throws -> VersionLedger {
            var ledger = VersionLedger()
            ledger.apply(.buffered(try #require(ChunkID(actor: alice, version: 2, sequences: parts, lastSequence: 9))))
            return ledger
        }
        let (whole, part) = (try ledger(0...9), try ledger(0...4))
        #expect(GapShape.problem(part, stored: part) == nil)
        #expect(GapShape.problem(whole, stored: whole) == nil)
        #expect(GapShape.problem(whole, stored: self.ledger((alice, 1...2))) == nil)
        #expect(try #require(GapShape.problem(whole, stored: part)).contains("of the 10 changes of version 2"))
        #expect(GapShape.problem(whole) != nil)
    }

    @Test("checker no-version-from-nowhere: what a store had counts, also when it has less now")
    func versionOrigin() {
        var origins = VersionOrigin()
        let known = ledger((alice, 1...26))
        #expect(origins.problem(known, open: [(0, alice, 26), (1, bob, 3)]) == nil)
        #expect(origins.problem(known, open: [(0, alice, 25)]) != nil)
        // A clone of the machine has kept running.
        #expect(origins.problem(known, open: [(0, alice, 25), (1, alice, 26)]) == nil)
        origins.note(alice, 26)
        origins.note(alice, 4)
        #expect(origins.problem(known, open: [(0, alice, 0)]) == nil)
        #expect(origins.problem(ledger((alice, 1...27)), open: [(0, alice, 0)]) != nil)
    }

    // MARK: no-resurrection

    @Test("checker no-resurrection: a member's own refutation counts, whenever it is read, and no other member's does")
    func resurrection() {
        let record = MemberRecord(actor: alice, address: Address(ipv4: 1, port: 1), generation: 4)
        func returns(objected: UInt64?, reads incarnation: UInt64, running: Int?, startedAgain: Bool = false, lostData: Bool = false)
            -> Bool
        {
            var departures = Departures()
            departures.speaks(alice, generation: 4, machine: 0, process: 1)
            departures.declaredDown(record, incarnation: 0, at: 1, processID: 1)
            if startedAgain { departures.speaks(alice, generation: 4, machine: 0, process: 2, hasLostData: lostData) }
            if let objected { departures.speaks(alice, generation: 4, incarnation: objected, machine: 0, process: startedAgain ? 2 : 1) }
            return departures.isResurrection(record, incarnation: incarnation, running: running, at: 1, processID: 1)
        }
        #expect(!returns(objected: 1, reads: 1, running: 1))
        // It ended between its objection and the moment at which that is read.
        #expect(!returns(objected: 1, reads: 1, running: nil))
        // An old update about it, or one that it never sent.
        #expect(returns(objected: nil, reads: 0, running: nil))
        #expect(returns(objected: 1, reads: 2, running: nil))
        // Another process under its generation; one whose disk is older cannot know.
        #expect(returns(objected: 1, reads: 1, running: 2, startedAgain: true))
        #expect(!returns(objected: 1, reads: 1, running: 2, startedAgain: true, lostData: true))
    }

    @Test("checker no-resurrection: a member that left comes back only with a greater generation")
    func farewell() {
        func record(_ generation: UInt64) -> MemberRecord {
            MemberRecord(actor: alice, address: Address(ipv4: 1, port: 1), generation: generation)
        }
        var departures = Departures()
        for generation in 3...5 as ClosedRange<UInt64> {
            departures.speaks(alice, generation: generation, machine: 0, process: Int(generation))
        }
        departures.left(record(4), at: 1, processID: 1)
        func returns(_ generation: UInt64, processID: Int = 1) -> Bool {
            departures.isResurrection(record(generation), incarnation: 1, running: Int(generation), at: 1, processID: processID)
        }
        #expect(returns(3) && returns(4) && !returns(5))
        // Another process of the observer has not heard the farewell.
        #expect(!returns(4, processID: 2))
        // After `force-leave`, a late packet of the running process may add it again.
        departures.forgot(alice, at: 1, processID: 1)
        #expect(returns(3) && !returns(4))
        // So may a packet that was on its way when the process ended.
        departures.ends(alice, generation: 4, at: .zero)
        let late = [Duration.seconds(1), .seconds(60)].map {
            departures.isResurrection(record(4), incarnation: 1, running: nil, at: 1, processID: 1, now: .zero + $0)
        }
        #expect(late == [false, true])
        // So may a process that runs with an earlier generation after a rollback, but only while it runs.
        departures.speaks(alice, generation: 3, machine: 0, process: 9, hasLostData: true)
        let rolledBack = [9, 10].map { (process: Int) in
            departures.isResurrection(record(3), incarnation: 1, running: process, at: 1, processID: 1)
        }
        #expect(rolledBack == [false, true])
    }

    // MARK: The board

    private func board(_ checks: Check...) throws -> CheckTracker {
        let scenario = try Sample.scenario()
        return CheckTracker(checks: checks, faults: FaultPlan(scenario: scenario, random: Random(seed: 1)), end: .zero + scenario.duration)
    }

    @Test("checker always: the first violation stays, and names its time", arguments: Check.Invariant.allCases)
    func always(invariant: Check.Invariant) throws {
        var board = try board(.always(invariant))
        #expect(board.results(metrics: [])[0].valid)
        #expect(board.watches(invariant))
        board.violated(invariant, at: .zero + .seconds(3), "node:1 is wrong")
        board.violated(invariant, at: .zero + .seconds(4), "node:2 is wrong")
        #expect(!board.watches(invariant))
        let result = board.results(metrics: [])[0]
        #expect(!result.valid && result.detail.contains("3.000000s node:1 is wrong"))
        #expect(result.name == "always \(invariant.rawValue)")
    }

    @Test("checker eventually: true in time, too late, and never begun")
    func eventually() throws {
        let check = Check.eventually(.converged, after: TimeAnchor(.finish("cut")), within: .seconds(2))
        let tracker = GoalTracker(begun: .zero, nodes: 1, ledgers: [])
        for (at, valid) in [(9, true), (10, true)] {
            var board = try board(check)
            #expect(board.beginnings.map(\.at) == [.zero + .seconds(8)])
            board.begin(0, goal: tracker)
            board.evaluate(0, at: .zero + .milliseconds(8_500)) { _ in "not yet" }
            board.evaluate(0, at: .zero + .seconds(at)) { _ in nil }
            #expect(board.results(metrics: [])[0].valid == valid)
        }
        var late = try board(check)
        late.begin(0, goal: tracker)
        late.evaluate(0, at: .zero + .seconds(10)) { _ in "the rows differ" }
        late.evaluate(0, at: .zero + .seconds(11)) { _ in nil }
        let result = late.results(metrics: [])[0]
        #expect(!result.valid && result.detail.contains("not within 2s after 8.000000s: the rows differ"))
        // Never evaluated, so not proven.
        #expect(try !board(check).results(metrics: [])[0].valid)
    }

    @Test("checker never: one occurrence is one too many", arguments: Check.Occasion.allCases)
    func never(occasion: Check.Occasion) throws {
        var board = try board(.never(occasion, grace: .seconds(1)))
        #expect(board.results(metrics: [])[0].valid)
        if occasion == .declaredDown {
            #expect(board.declaredDownGraces.count == 1)
            board.declaredDown(check: 0, at: .zero + .seconds(2), "node:1 declared node:2 down")
        } else {
            board.occurred(occasion, at: .zero + .seconds(2), "node:1 declared node:2 down")
            // Another occasion does not count.
            #expect(board.declaredDownGraces.isEmpty)
        }
        let result = board.results(metrics: [])[0]
        #expect(!result.valid && result.detail.contains("1 times; first at 2.000000s node:1 declared node:2 down"))
    }

    @Test("checker sometimes: what occurs in no seed is uncovered, what occurs in one is not")
    func sometimes() throws {
        var hit = try board(.sometimes(.lazyRepair), .sometimes(.refuted))
        hit.occurred(.lazyRepair, at: .zero, "")
        let miss = try board(.sometimes(.lazyRepair), .sometimes(.refuted))
        let reports = [hit, miss].map { board in
            SimulationReport(
                scenario: "", scenarioHash: "", seed: 1, traceHash: "", simulatedTime: .zero, wallTime: nil, events: 0,
                messagesDelivered: 0,
                bytesDelivered: 0, checks: board.results(metrics: []), metrics: [])
        }
        #expect(reports.map(\.valid) == [true, true])
        #expect(SimulationReport.uncovered(in: reports) == ["sometimes refuted"])
        #expect(SimulationReport.uncovered(in: [reports[1]]) == ["sometimes lazy-repair", "sometimes refuted"])
    }

    @Test("checker metric: bounds on both sides")
    func metric() {
        #expect(MetricBound.evaluate(5, atMost: 5_000, atLeast: 5_000).valid)
        #expect(!MetricBound.evaluate(5.001, atMost: 5_000, atLeast: nil).valid)
        #expect(!MetricBound.evaluate(4.999, atMost: nil, atLeast: 5_000).valid)
        #expect(MetricBound.evaluate(4.999, atMost: nil, atLeast: 5_000).detail == "4.999 is less than 5.0")
    }
}
