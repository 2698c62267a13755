/// Compares what this node has on disk with what its peers have, row by row: equal bookkeeping is not equal data.
///
/// A pass goes over all tables in slices. Each rides on a session that has brought all that the server had: the server tells its rows where
/// the digest of a range differs. A row that is another one there is a *suspect*. It is asked of more members, until most of them agree;
/// only answers of nodes count that know every version which the row is made of here, and that have not dropped or forgotten what it is
/// about (`AuditDoubt`). Each node mends its own rows, and nobody else's.
struct Audit: Sendable {
    /// What the exchange that is under way waits for.
    enum Step: Sendable {
        /// Our store, for the next rows.
        case surveying
        /// The server, for rows that differ.
        case asking(AuditSurvey, AuditAnswer?)
        /// Our store, for our rows of those ranges.
        case comparing(AuditSurvey, AuditAnswer)
        /// The server, for how it has suspects.
        case voting(AuditQuestion, AuditAnswer?)
    }

    /// A row that somebody has otherwise than we.
    struct Suspect: Sendable {
        var table: String
        var shape: UInt64
        var row: AuditedRow
        var votes: [(voter: ActorID, row: AuditedRow)] = []
        /// Members that were asked and cannot know.
        var doubts: [(voter: ActorID, reason: AuditDoubt)] = []
        /// Sessions that there have been since it was found.
        var sessions = 0
    }

    /// Rows that are looked into at a time. Where there are more, the slice is compared again once these are decided.
    static let suspectLimit = 32
    /// Rows of one slice that are looked into at most; the next pass finds the others.
    static let slicedLimit = 4_096
    /// Members whose answers stand for the cluster.
    static let voters = 4
    /// Sessions after which a suspect is left to the next pass: somebody who should tell of it cannot.
    static let sessionLimit = 32
    /// Slices of one session.
    static let slices = 64
    /// Rows of one table that nobody can mend, after which a pass goes on with the next table: there may be as many as the table has.
    static let doubtfulLimit = 64

    let interval: Duration
    /// When the next pass begins; nil before the start.
    private(set) var nextPass: Instant?
    /// The session that is used, and what it waits for.
    private(set) var session: SessionID?
    var step = Step.surveying
    /// The session's server has been asked about the current suspects.
    private var hasVoted = false
    /// Numbers the tasks for the local store.
    private var serial: UInt64 = 0
    private(set) var slicesLeft = 0
    private var place = AuditPlace()
    /// Keys of the present slice that were suspects: those that still differ would be found again and again.
    private var examined: Set<[UInt8]> = []
    /// What the last comparison had no room for: rows, and ranges of which more follows.
    private var overflow: UInt64 = 0
    /// The session goes on when the store has answered to all decisions.
    private(set) var isWaiting = false
    /// The slice has more suspects than were looked into.
    private(set) var isStaying = false
    /// Rows of the present table of which nobody can tell, or some cannot know, who is right.
    private var doubtful = (table: "", rows: 0)
    private var passBegan: Instant?
    /// Somebody waits for the end of the pass.
    private(set) var isHurried = false
    var suspects: [Suspect] = []
    /// What our store has been asked to do about rows, by the number of the question.
    var decisions: [UInt64: Decision] = [:]
    private(set) var status = AuditStatus()

    init(interval: Duration) { self.interval = interval }

    mutating func start(now: Instant) {
        guard interval > .zero else { return }
        nextPass = now + interval
    }

    /// Begins a pass at once, in place of one that is under way.
    mutating func hurry(now: Instant) {
        isHurried = true
        isStaying = false
        passBegan = nil
        nextPass = now
    }

    /// True while a pass is under way, or when one is to begin.
    mutating func isWanted(now: Instant) -> Bool {
        if passBegan == nil, let nextPass, nextPass <= now {
            passBegan = now
            (place, examined, isStaying, doubtful) = (AuditPlace(), [], false, ("", 0))
            status.beginPass()
        }
        return passBegan != nil
    }

    mutating func begin(_ session: SessionID) {
        self.session = session
        slicesLeft = Self.slices
        hasVoted = false
        for index in suspects.indices { suspects[index].sessions += 1 }
        let count = suspects.count
        suspects.removeAll { $0.sessions > Self.sessionLimit }
        status.left += UInt64(count - suspects.count)
    }

    mutating func end(_ session: SessionID) {
        if self.session == session { (self.session, isWaiting) = (nil, false) }
    }

    // MARK: Slices

    /// The next slice of the pass; nil when there is none for now.
    mutating func nextSlice() -> AuditTask? {
        guard passBegan != nil, slicesLeft > 0, !isFull, !isStaying || (suspects.isEmpty && decisions.isEmpty) else { return nil }
        slicesLeft -= 1
        step = .surveying
        return .survey(after: place)
    }

    private var isFull: Bool { suspects.count + decisions.count >= Self.suspectLimit }

    /// True when there is more to compare once the store has done what was decided. The session waits for that.
    mutating func waitForStore() -> Bool {
        isWaiting = (isStaying || isFull) && suspects.isEmpty && !decisions.isEmpty
        return isWaiting
    }

    mutating func passed(_ survey: AuditSurvey) {
        examined = []
        isStaying = false
        place = isHopeless(survey.table) ? AuditPlace(table: survey.table) : survey.end
        status.rows += UInt64(survey.rows)
        status.table = survey.table
    }

    /// All rows were looked at. The pass is over once nothing is left to be decided.
    mutating func finishPass(now: Instant) {
        guard let began = passBegan, suspects.isEmpty, decisions.isEmpty else { return }
        passBegan = nil
        isHurried = false
        nextPass = interval > .zero ? max(now, began + interval) : nil
        status.endPass(at: now)
    }

    /// Takes the rows that differ among those that both sides told of the same ranges. The slice is passed once it has no more of them.
    mutating func compare(_ ours: AuditAnswer, _ theirs: AuditAnswer, _ survey: AuditSurvey) {
        let known = examined.count
        overflow = 0
        findSuspects(ours, theirs, survey)
        isStaying = overflow > 0 && examined.count > known && !isHopeless(survey.table)
        if isStaying { return }
        status.left += overflow
        passed(survey)
    }

    private func isHopeless(_ table: String) -> Bool { doubtful.table == table && doubtful.rows >= Self.doubtfulLimit }

    private mutating func noteDoubt(_ table: String) { doubtful = (table, doubtful.table == table ? doubtful.rows + 1 : 1) }

    private mutating func findSuspects(_ ours: AuditAnswer, _ theirs: AuditAnswer, _ survey: AuditSurvey) {
        for range in theirs.ranges {
            // Our store was asked for these ranges alone, in their order.
            guard let own = ours.ranges.first(where: { $0.index == range.index }) else { continue }
            if own.isCut || range.isCut { overflow += 1 }
            var rows = Dictionary(own.rows.map { ($0.key, $0) }, uniquingKeysWith: { first, _ in first })
            for row in range.rows {
                let mine = rows.removeValue(forKey: row.key)
                // Behind the last row of a range that was cut nobody knows.
                if mine == nil, own.isCut { continue }
                if mine?.digest ?? 0 != row.digest {
                    suspect(mine ?? AuditedRow(key: row.key, causalLength: 0, cells: [], sentinel: nil), survey)
                }
            }
            guard !range.isCut else { continue }
            for row in own.rows where rows[row.key] != nil { suspect(row, survey) }
        }
    }

    private mutating func suspect(_ row: AuditedRow, _ survey: AuditSurvey) {
        let isKnown = suspects.contains { $0.table == survey.table && $0.row.key == row.key }
        guard !isKnown, !examined.contains(row.key) else { return }
        guard !isFull, examined.count < Self.slicedLimit else {
            overflow += 1
            return
        }
        examined.insert(row.key)
        suspects.append(Suspect(table: survey.table, shape: survey.shape, row: row))
    }

    // MARK: Votes

    /// What is still to be asked of a member, of one table; nil when nothing is.
    ///
    /// Whoever does not answer lacks something, or has another schema. It is asked again in another session.
    mutating func question(for voter: ActorID) -> AuditQuestion? {
        guard let first = suspects.first(where: { !$0.isAnswered(by: voter) }) else { return nil }
        var question = AuditQuestion(table: first.table, shape: first.shape)
        for suspect in suspects where suspect.table == first.table && !suspect.isAnswered(by: voter) {
            question.keys.append(AuditQuestion.Key(key: suspect.row.key, needs: suspect.row.marks))
        }
        step = .voting(question, nil)
        return question
    }

    mutating func count(_ answer: AuditAnswer, to question: AuditQuestion, by voter: ActorID) {
        for row in answer.rows {
            guard let index = suspects.firstIndex(where: { $0.table == question.table && $0.row.key == row.key }),
                !suspects[index].isAnswered(by: voter)
            else { continue }
            suspects[index].votes.append((voter, row))
        }
        for doubt in answer.doubts {
            guard let index = suspects.firstIndex(where: { $0.table == question.table && $0.row.key == doubt.key }),
                !suspects[index].isAnswered(by: voter)
            else { continue }
            suspects[index].doubts.append((voter, doubt.reason))
        }
    }

    /// Somebody who has not told how it has a suspect.
    func needsVote(of member: ActorID) -> Bool { suspects.contains { !$0.isAnswered(by: member) } }

    /// What our store is to do about a suspect.
    struct Decision {
        var task: AuditTask
        var name: AuditStatus.Finding
        /// Nobody can tell who is right: the store only looks whether the row is still the same.
        var isOpen = false
    }

    /// Decides about the suspects that enough members have told of. Returns what is to be mended here, or looked at again.
    ///
    /// - Parameters:
    ///   - others: alive members besides this one.
    ///   - knows: whether a version is complete here.
    mutating func decide(own: ActorID, others: Int, knows: (AuditedRow.Mark) -> Bool) -> [Decision] {
        var decisions: [Decision] = []
        var doubted: [String] = []
        let wanted = max(1, min(others, Self.voters))
        suspects.removeAll { suspect in
            guard suspect.votes.count + suspect.doubts.count >= wanted else { return false }
            // What others know and we do not explains the difference.
            guard suspect.votes.allSatisfy({ $0.row.marks.allSatisfy(knows) }) else { return true }
            var name = AuditStatus.Finding(table: suspect.table, key: suspect.row.key)
            if !suspect.doubts.isEmpty { doubted.append(suspect.table) }
            switch suspect.verdict(own: own) {
            case .ours: status.elsewhere += 1
            case .theirs(let row):
                decisions.append(Decision(task: .repair(table: suspect.table, present: suspect.row.stamp, row: row), name: name))
            case .same: break
            case .open(let cause):
                name.cause = cause
                let look = AuditTask.repair(table: suspect.table, present: suspect.row.stamp, row: suspect.row)
                decisions.append(Decision(task: look, name: name, isOpen: true))
            }
            return true
        }
        for table in doubted { noteDoubt(table) }
        return decisions
    }

    /// The store has answered to a decision; nil when it failed.
    mutating func settled(_ decision: Decision, _ result: AuditResult?) {
        guard let result else {
            status.left += 1
            return
        }
        if case .unproven(let doubt) = result {
            noteDoubt(decision.name.table)
            var name = decision.name
            name.cause = .init(doubt)
            return status.add(name)
        }
        // A row that was written meanwhile is another case.
        guard case .repaired(let reason) = result else { return }
        if decision.isOpen {
            noteDoubt(decision.name.table)
            status.add(decision.name)
        } else if reason == nil {
            status.repaired += 1
        } else {
            status.refused += 1
        }
    }

    func checkInvariants() {
        precondition(suspects.count + decisions.count <= Self.suspectLimit, "suspects of the audit are within their bound")
    }
}

// MARK: - The exchange on a session

extension Audit {
    /// What `Sync` has to do next on the audit's session.
    enum Action {
        /// Call `advance`.
        case advance
        case askStore(AuditTask, serial: UInt64)
        case askPeer(AuditQuestion)
        /// Close the session.
        case finish
    }

    /// True if votes are missing, or if an operator is waiting for the rest of the pass.
    var needsAnotherSession: Bool { !suspects.isEmpty || isStaying || isHurried }

    /// A member that has not voted on some suspect row yet.
    func nextVoter(among members: MemberTable, _ isAvailable: (ActorID) -> Bool) -> MemberRecord? {
        suspects.isEmpty ? nil : members.first { needsVote(of: $0.actor) && isAvailable($0.actor) }
    }

    /// Starts the repairs that have enough votes, then the session's next exchange.
    ///
    /// - Parameter isOverdue: the session has reached its time limit.
    mutating func advance(own: ActorID, server: ActorID, isOverdue: Bool, context: NodeContext) -> [Action] {
        var actions: [Action] = []
        // Deciding at every step matters because fewer votes are needed once a member has gone.
        let decided = decide(own: own, others: context.members.count - 1) { context.ledger.isComplete($0.actor, $0.version) }
        for decision in decided {
            actions.append(askStore(decision.task))
            decisions[serial] = decision
        }
        guard !isOverdue else { return actions + [.finish] }
        if !hasVoted {
            hasVoted = true
            if let question = question(for: server) { return actions + [.askPeer(question)] }
        }
        if waitForStore() { return actions }
        guard let slice = nextSlice() else { return actions + [.finish] }
        return actions + [askStore(slice)]
    }

    private mutating func askStore(_ task: AuditTask) -> Action {
        serial += 1
        return .askStore(task, serial: serial)
    }

    /// Handles the result of a task, which is nil if the store failed. Returns nil if the session has nothing to do.
    mutating func storeAnswered(_ result: AuditResult?, serial: UInt64, now: Instant) -> Action? {
        if let decision = decisions.removeValue(forKey: serial) {
            settled(decision, result)
            return isWaiting && decisions.isEmpty ? .advance : nil
        }
        // The task belongs to a session that has ended.
        guard serial == self.serial, session != nil else { return nil }
        switch (step, result) {
        case (.surveying, .survey(let survey?)):
            step = .asking(survey, nil)
            return .askPeer(survey.question)
        case (.surveying, .survey(nil)):
            finishPass(now: now)
            return .finish
        case (.comparing(let survey, let theirs), .answer(let ours)):
            compare(ours, theirs, survey)
            // The server has not voted on the suspects that were just found.
            hasVoted = false
            return .advance
        default: return .finish
        }
    }

    /// Keeps the server's rows until the end of its response.
    mutating func peerAnswered(_ answer: AuditAnswer) {
        switch step {
        case .asking(let survey, _): step = .asking(survey, answer)
        case .voting(let question, _): step = .voting(question, answer)
        case .surveying, .comparing: break
        }
    }

    /// Handles the end of the server's response.
    mutating func peerFinished(_ server: ActorID) -> Action {
        switch step {
        case .asking(let survey, let answer?):
            guard !answer.ranges.isEmpty else {
                passed(survey)
                return .advance
            }
            var question = survey.question
            let differing = Set(answer.ranges.map(\.index))
            for index in question.ranges.indices where differing.contains(index) {
                question.ranges[index].digest = AuditRange.unknownDigest
            }
            step = .comparing(survey, answer)
            return askStore(.examine(question))
        case .voting(let question, let answer?):
            count(answer, to: question, by: server)
            return .advance
        // A server of an older release does not know the question and sends no rows.
        case .asking, .voting, .surveying, .comparing: return .finish
        }
    }
}

extension AuditSurvey {
    /// Asks for the rows of the surveyed ranges whose digests differ.
    fileprivate var question: AuditQuestion {
        var question = AuditQuestion(table: table, shape: shape)
        question.ranges = ranges
        return question
    }
}

extension AuditQuestion {
    /// The question without the single rows that consist of versions which this node lacks.
    func answerable(with ledger: VersionLedger) -> AuditQuestion {
        var question = self
        question.keys.removeAll { key in !key.needs.allSatisfy { ledger.isComplete($0.actor, $0.version) } }
        return question
    }
}
