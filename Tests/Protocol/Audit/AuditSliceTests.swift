// Goal: however many rows differ, a pass repairs them all, or reports how many it left.
// Method: an audit by hand, with a peer that has rows which are missing here.

import Testing

@testable import PatinaCore
@testable import PatinaProtocol

@Suite struct AuditSliceTests {
    private static let own = Sample.actor(1)
    private static let peer = Sample.actor(2)

    private func row(_ number: Int) -> AuditedRow {
        let mark = AuditedRow.Mark(actor: Self.peer, version: 5, sequence: UInt64(number))
        let cell = AuditedRow.Cell(column: "v", columnVersion: 1, mark: mark, value: .integer(Int64(number)))
        return AuditedRow(key: [1, 9, UInt8(number)], causalLength: 1, cells: [cell], sentinel: nil)
    }

    /// Passes over one slice of which nothing is here, until it is passed.
    ///
    /// - Parameters:
    ///   - rows: the peer's rows, of which it sends `perAnswer` at a time.
    ///   - isRepaired: whether our store can repair a row.
    private func pass(over rows: Int, perAnswer: Int = 1_000, isRepaired: (Int) -> Bool = { _ in true }) -> (audit: Audit, comparisons: Int)
    {
        let survey = AuditSurvey(
            table: "t", shape: 1, ranges: [AuditRange(after: nil, through: nil, digest: 1)], rows: 0)
        var missing = Array(0..<rows)
        var audit = Audit(interval: .seconds(600))
        audit.hurry(now: .zero)
        let isWanted = audit.isWanted(now: .zero)
        #expect(isWanted)
        var comparisons = 0
        repeat {
            audit.begin(SessionID(.node, UInt64(comparisons)))
            let slice = audit.nextSlice()
            #expect(slice != nil)
            comparisons += 1
            var (ours, theirs) = (AuditAnswer(), AuditAnswer())
            ours.ranges = [.init(index: 0, rows: [], isCut: false)]
            theirs.ranges = [.init(index: 0, rows: missing.prefix(perAnswer).map(row), isCut: missing.count > perAnswer)]
            audit.compare(ours, theirs, survey)
            audit.checkInvariants()
            if let question = audit.question(for: Self.peer) {
                var answer = AuditAnswer()
                answer.rows = question.keys.map { row(Int($0.key[2])) }
                audit.count(answer, to: question, by: Self.peer)
            }
            for decision in audit.decide(own: Self.own, others: 1, knows: { _ in true }) {
                let number = Int(decision.name.key[2])
                audit.settled(decision, .repaired(isRepaired(number) ? nil : "a constraint"))
                if isRepaired(number) { missing.removeAll { $0 == number } }
            }
        } while audit.isStaying && comparisons < 1_000
        audit.finishPass(now: .zero)
        return (audit, comparisons)
    }

    @Test("audit: a slice is compared until nothing differs", arguments: [(1, 1), (32, 1), (33, 2), (200, 7)])
    func many(rows: Int, comparisons: Int) {
        let result = pass(over: rows)
        #expect(result.audit.status.repaired == UInt64(rows) && result.audit.status.left == 0)
        #expect(result.comparisons == comparisons)
        #expect(result.audit.status.passes == 1)
    }

    @Test("audit: the rest of a range that is sent in parts is found, too")
    func cut() {
        let result = pass(over: 200, perAnswer: 10)
        #expect(result.audit.status.repaired == 200 && result.audit.status.left == 0)
    }

    @Test("audit: rows that cannot be repaired are tried once per pass, and the rows after them are counted as left")
    func unmended() {
        let all = pass(over: 100) { $0 % 2 == 0 }
        #expect((all.audit.status.repaired, all.audit.status.refused, all.audit.status.left) == (50, 50, 0))
        let behind = pass(over: 100, perAnswer: 10) { _ in false }
        #expect((behind.audit.status.refused, behind.audit.status.left) == (10, 1))
    }

    @Test("audit: a row that cannot be repaired is open until a pass no longer finds it")
    func refusedRepair() {
        var audit = pass(over: 3) { $0 != 1 }.audit
        #expect(audit.status.unresolved.map(\.key) == [row(1).key])
        audit.hurry(now: .zero)
        let isWanted = audit.isWanted(now: .zero)
        #expect(isWanted && audit.status.openText != nil)
        audit.finishPass(now: .zero)
        #expect(audit.status.openText == nil && audit.status.refused == 1)
    }

    /// The decisions about a row whose value was changed here, when one member never votes and the others have the right value.
    private func decisions(voters: Int) -> [Audit.Decision] {
        var changed = row(0)
        changed.cells[0].value = .integer(99)
        var audit = Audit(interval: .seconds(600))
        audit.suspects = [Audit.Suspect(table: "t", shape: 1, row: changed)]
        audit.suspects[0].votes = [Self.peer, Sample.actor(3)].prefix(voters).map { (voter: $0, row: row(0)) }
        let silent = Sample.actor(4)
        for _ in 0..<Audit.silenceLimit {
            let early = audit.decide(own: Self.own, others: voters + 1, knows: { _ in true })
            #expect(early.isEmpty && audit.needsVote(of: silent))
            if let question = audit.question(for: silent) { audit.count(AuditAnswer(), to: question, by: silent) }
        }
        let decisions = audit.decide(own: Self.own, others: voters + 1, knows: { _ in true })
        #expect(audit.suspects.isEmpty && audit.status.left == (voters == 0 ? 1 : 0))
        return decisions
    }

    @Test("audit: without a member that cannot vote, a majority repairs a row, and a tie is reported")
    func silentMember() {
        #expect(decisions(voters: 2).map(\.isOpen) == [false])
        #expect(decisions(voters: 1).map(\.isOpen) == [true])
        #expect(decisions(voters: 0).isEmpty)
    }

    enum Obstacle: CaseIterable { case missingVotes, storeFailure, versionInFlight, localWrite }

    @Test("audit: an open row stays open if the next pass cannot decide on it", arguments: Obstacle.allCases)
    func openRowIsUndecided(obstacle: Obstacle) throws {
        var audit = pass(over: 1) { _ in false }.audit
        audit.hurry(now: .zero)
        let isWanted = audit.isWanted(now: .zero)
        audit.suspects = [Audit.Suspect(table: "t", shape: 1, row: AuditedRow(key: row(0).key, causalLength: 0, cells: [], sentinel: nil))]
        if obstacle == .missingVotes {
            for session in 0...Audit.sessionLimit { audit.begin(SessionID(.node, UInt64(session))) }
        } else {
            audit.suspects[0].votes = [(Self.peer, row(0))]
            for decision in audit.decide(own: Self.own, others: 1, knows: { _ in obstacle != .versionInFlight }) {
                audit.settled(decision, obstacle == .storeFailure ? nil : .outdated)
            }
        }
        audit.finishPass(now: .zero)
        #expect(isWanted && audit.status.passes == 2)
        #expect(audit.status.left == ([.missingVotes, .storeFailure].contains(obstacle) ? 1 : 0))
        #expect(audit.status.unresolved.map(\.key) == [row(0).key])
    }

    @Test("audit: a corrected row is closed only by a server that compares its table", arguments: [true, false])
    func skippedTable(isSkipped: Bool) {
        var audit = pass(over: 1) { _ in false }.audit
        audit.hurry(now: .zero)
        let isWanted = audit.isWanted(now: .zero)
        audit.begin(SessionID(.node, 1))
        _ = audit.nextSlice()
        let ranges = [AuditRange(after: nil, through: row(0).key, digest: 1), AuditRange(after: row(0).key, through: nil, digest: 2)]
        let survey = AuditSurvey(table: "t", shape: 1, ranges: ranges, rows: 2)
        guard isWanted, case .askPeer(let question) = audit.storeAnswered(.survey(survey), serial: 0, now: .zero) else {
            Issue.record("the server is not asked")
            return
        }
        #expect(question.ranges.map(\.digest) == [1, AuditRange.unknownDigest])
        var answer = AuditAnswer()
        if !isSkipped { answer.ranges = [.init(index: 1, rows: [row(1)], isCut: false)] }
        audit.peerAnswered(answer)
        if case .askStore(_, let serial) = audit.peerFinished(Self.peer) {
            _ = audit.storeAnswered(.answer(answer), serial: serial, now: .zero)
        }
        audit.finishPass(now: .zero)
        #expect(audit.status.passes == 2 && audit.status.unresolved.count == (isSkipped ? 1 : 0))
    }

    @Test("audit: a full list of open rows does not hide a row that needs another remedy")
    func fullList() {
        var status = pass(over: 100) { _ in false }.audit.status
        var dropped = AuditStatus.Finding(table: "u", key: row(0).key)
        dropped.cause = .dropped
        status.add(dropped)
        dropped.key = row(1).key
        status.add(dropped)
        status.endPass(at: .zero)
        #expect(status.unresolved.map(\.cause) == Array(repeating: .differs, count: AuditStatus.findingLimit) + [.dropped])
    }

    @Test("audit: uncertain rows are encoded after the other rows, where released builds do not read")
    func doubtsOnTheWire() throws {
        var answer = AuditAnswer()
        answer.rows = [AuditedRow(key: [1, 9, 1], causalLength: 0, cells: [], sentinel: nil)]
        var plain = ByteWriter()
        plain.write(answer)
        answer.uncertainRows = [
            AuditAnswer.UncertainRow(key: [1, 9, 2], reason: .forgotten), AuditAnswer.UncertainRow(key: [1, 9, 3], reason: .dropped),
        ]
        var whole = ByteWriter()
        whole.write(answer)
        #expect(Array(whole.bytes.prefix(plain.count)) == plain.bytes)
        var reader = ByteReader(whole.bytes)
        #expect(try reader.readAuditAnswer() == answer)
    }
}
