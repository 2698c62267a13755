/// Compares this node's rows with those of its peers, because equal version ledgers do not prove equal data.
///
/// A pass goes through all tables in slices, on sync sessions that have fetched everything from their server. The server returns its rows
/// for each range whose digest differs. A row that differs becomes a *suspect*, and further members are asked to vote on it. A vote counts
/// only if the member has every version that the local row consists of, and has neither dropped the columns nor removed relevant tombstones
/// (`AuditUncertainty`). Each node repairs only its own rows.
struct Audit: Sendable {
    /// What the current exchange is waiting for.
    enum Step: Sendable {
        /// The local store, for the digests of the next slice.
        case surveying
        /// The server, for its rows in the ranges that differ.
        case asking(AuditSurvey, AuditAnswer?)
        /// The local store, for its rows in those ranges.
        case comparing(AuditSurvey, AuditAnswer)
        /// The server, for its votes on the suspects.
        case voting(AuditQuestion, AuditAnswer?)
    }

    /// A row that differs at some peer.
    struct Suspect: Sendable {
        var table: String
        var shape: UInt64
        var row: AuditedRow
        var votes: [(voter: ActorID, row: AuditedRow)] = []
        /// The members that were asked and cannot know the row's true state.
        var abstentions: [(voter: ActorID, reason: AuditUncertainty)] = []
        /// The members that were asked and answered nothing, once for each time.
        var silences: [ActorID] = []
        /// The members that are not asked again, because they keep lacking a version of the row or have another schema.
        var excused: [ActorID] = []
        /// The number of sessions since the row was found.
        var sessions = 0
    }

    /// The maximum number of rows investigated at a time. If a slice has more, it is compared again once these are decided.
    static let suspectLimit = 32
    /// The maximum number of rows investigated per slice. The next pass finds the rest.
    static let slicedLimit = 4_096
    /// The number of members whose votes decide.
    static let voters = 4
    /// After this many empty answers, a suspect is decided without the member.
    static let silenceLimit = 4
    /// After this many sessions without enough votes, a suspect is left to the next pass.
    static let sessionLimit = 32
    /// The maximum number of slices per session.
    static let slices = 64
    /// After this many undecidable rows in one table, the pass skips to the next table, because every row may be affected.
    static let uncertainLimit = 64

    let interval: Duration
    /// When the next pass begins; nil before the node starts.
    private(set) var nextPass: Instant?
    /// The session that the audit is using.
    private(set) var session: SessionID?
    var step = Step.surveying
    /// The session's server has been asked about the current suspects.
    private var hasVoted = false
    /// Numbers the tasks for the local store.
    private var serial: UInt64 = 0
    private(set) var slicesLeft = 0
    private var place = AuditPlace()
    /// The keys in the current slice that have been suspects. Without this, a row that still differs would be found again and again.
    private var examined: Set<[UInt8]> = []
    /// The number of rows and truncated ranges that the last comparison could not investigate.
    private var overflow: UInt64 = 0
    /// The session continues once the store has carried out all decisions.
    private(set) var isWaiting = false
    /// The slice has more differing rows than were investigated, so it will be compared again.
    private(set) var isStaying = false
    /// The number of undecidable or uncertain rows in the current table.
    private var doubtful = (table: "", rows: 0)
    private var passBegan: Instant?
    /// An operator requested this pass and is waiting for it.
    private(set) var isHurried = false
    var suspects: [Suspect] = []
    /// The outstanding repairs, by the serial number of their store task.
    var decisions: [UInt64: Decision] = [:]
    private(set) var status = AuditStatus()

    init(interval: Duration) { self.interval = interval }

    mutating func start(now: Instant) {
        guard interval > .zero else { return }
        nextPass = now + interval
    }

    /// Starts a pass immediately, replacing any that is in progress.
    mutating func hurry(now: Instant) {
        isHurried = true
        isStaying = false
        passBegan = nil
        nextPass = now
    }

    /// Starts a pass if one is due, and returns true while a pass is in progress.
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
        for suspect in suspects where suspect.sessions > Self.sessionLimit { status.postpone(table: suspect.table, key: suspect.row.key) }
        suspects.removeAll { $0.sessions > Self.sessionLimit }
    }

    mutating func end(_ session: SessionID) {
        if self.session == session { (self.session, isWaiting) = (nil, false) }
    }

    // MARK: Slices

    /// The task for the next slice; nil if the pass cannot continue now.
    mutating func nextSlice() -> AuditTask? {
        guard passBegan != nil, slicesLeft > 0, !isFull, !isStaying || (suspects.isEmpty && decisions.isEmpty) else { return nil }
        slicesLeft -= 1
        step = .surveying
        return .survey(after: place)
    }

    private var isFull: Bool { suspects.count + decisions.count >= Self.suspectLimit }

    /// Returns true if the session should wait for the outstanding repairs, because there is more to compare afterwards.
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

    /// Called when all rows have been compared. The pass ends once no suspects and repairs remain.
    mutating func finishPass(now: Instant) {
        guard let began = passBegan, suspects.isEmpty, decisions.isEmpty else { return }
        passBegan = nil
        isHurried = false
        nextPass = interval > .zero ? max(now, began + interval) : nil
        status.endPass(at: now)
    }

    /// Compares both sides' rows of the same ranges and records those that differ. The pass moves on once the slice has no further
    /// differences.
    mutating func compare(_ ours: AuditAnswer, _ theirs: AuditAnswer, _ survey: AuditSurvey) {
        let known = examined.count
        overflow = 0
        findSuspects(ours, theirs, survey)
        isStaying = overflow > 0 && examined.count > known && !isHopeless(survey.table)
        if isStaying { return }
        status.left += overflow
        passed(survey)
    }

    private func isHopeless(_ table: String) -> Bool { doubtful.table === table && doubtful.rows >= Self.uncertainLimit }

    private mutating func noteUncertainty(_ table: String) { doubtful = (table, doubtful.table === table ? doubtful.rows + 1 : 1) }

    private mutating func findSuspects(_ ours: AuditAnswer, _ theirs: AuditAnswer, _ survey: AuditSurvey) {
        for range in theirs.ranges {
            // The local store was asked for the same ranges, in the same order.
            guard let own = ours.ranges.first(where: { $0.index == range.index }) else { continue }
            if own.isCut || range.isCut { overflow += 1 }
            var rows = Dictionary(own.rows.map { ($0.key, $0) }, uniquingKeysWith: { first, _ in first })
            for row in range.rows {
                let mine = rows.removeValue(forKey: row.key)
                // The rows after the end of a truncated range are unknown.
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
        let isKnown = suspects.contains { $0.table === survey.table && $0.row.key == row.key }
        guard !isKnown, !examined.contains(row.key) else { return }
        guard !isFull, examined.count < Self.slicedLimit else {
            overflow += 1
            return
        }
        examined.insert(row.key)
        suspects.append(Suspect(table: survey.table, shape: survey.shape, row: row))
    }

    // MARK: Votes

    /// The question about the suspects of one table that a member has not voted on; nil if there are none.
    ///
    /// A member that does not vote lacks some version or has a different schema. It is asked again in a few later sessions.
    mutating func question(for voter: ActorID) -> AuditQuestion? {
        guard let first = suspects.first(where: { !$0.isAnswered(by: voter) }) else { return nil }
        var question = AuditQuestion(table: first.table, shape: first.shape)
        for suspect in suspects where suspect.table === first.table && !suspect.isAnswered(by: voter) {
            question.keys.append(AuditQuestion.Key(key: suspect.row.key, needs: suspect.row.marks))
        }
        step = .voting(question, nil)
        return question
    }

    mutating func count(_ answer: AuditAnswer, to question: AuditQuestion, by voter: ActorID) {
        // An answer with some rows may have had no room for the others.
        if answer.rows.isEmpty, answer.uncertainRows.isEmpty { return countSilence(to: question, by: voter) }
        for row in answer.rows {
            guard let index = suspects.firstIndex(where: { $0.table === question.table && $0.row.key == row.key }),
                !suspects[index].isAnswered(by: voter)
            else { continue }
            suspects[index].votes.append((voter, row))
        }
        for uncertainty in answer.uncertainRows {
            guard let index = suspects.firstIndex(where: { $0.table === question.table && $0.row.key == uncertainty.key }),
                !suspects[index].isAnswered(by: voter)
            else { continue }
            suspects[index].abstentions.append((voter, uncertainty.reason))
        }
    }

    private mutating func countSilence(to question: AuditQuestion, by voter: ActorID) {
        for index in suspects.indices where suspects[index].table === question.table && !suspects[index].isAnswered(by: voter) {
            suspects[index].silences.append(voter)
            if suspects[index].silences.count(where: { $0 == voter }) >= Self.silenceLimit { suspects[index].excused.append(voter) }
        }
    }

    /// True if the member has not voted on some suspect.
    func needsVote(of member: ActorID) -> Bool { suspects.contains { !$0.isAnswered(by: member) } }

    /// What the local store has to do about a suspect.
    struct Decision {
        var task: AuditTask
        var name: AuditStatus.Finding
        /// The vote was inconclusive, so the store only checks that the row is unchanged.
        var isOpen = false
    }

    /// Decides on the suspects that have enough votes, or can get no more. Returns the rows to repair or to recheck.
    ///
    /// - Parameters:
    ///   - others: the number of other present members.
    ///   - knows: whether a version is complete here.
    mutating func decide(own: ActorID, others: Int, knows: (AuditedRow.Mark) -> Bool) -> [Decision] {
        var decisions: [Decision] = []
        var uncertainTables: [String] = []
        let wanted = max(1, min(others, Self.voters))
        suspects.removeAll { suspect in
            let answers = suspect.votes.count + suspect.abstentions.count
            if answers < wanted {
                guard !suspect.excused.isEmpty, answers + suspect.excused.count >= others else { return false }
                // Only the members that cannot vote have a different row.
                if suspect.votes.allSatisfy({ $0.row.digest == suspect.row.digest }) {
                    status.postpone(table: suspect.table, key: suspect.row.key)
                    return true
                }
            }
            // A voter has a version that this node lacks, which may explain the difference.
            guard suspect.votes.allSatisfy({ $0.row.marks.allSatisfy(knows) }) else {
                status.keepOpen(table: suspect.table, key: suspect.row.key)
                return true
            }
            var name = AuditStatus.Finding(table: suspect.table, key: suspect.row.key)
            if !suspect.abstentions.isEmpty { uncertainTables.append(suspect.table) }
            switch suspect.verdict(own: own, breaksTies: answers >= wanted) {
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
        for table in uncertainTables { noteUncertainty(table) }
        return decisions
    }

    /// Records the store's result for a decision. The result is nil if the store failed.
    mutating func settled(_ decision: Decision, _ result: AuditResult?) {
        guard let result else { return status.postpone(table: decision.name.table, key: decision.name.key) }
        if case .unproven(let uncertainty) = result {
            noteUncertainty(decision.name.table)
            var name = decision.name
            name.cause = .init(uncertainty)
            return status.add(name)
        }
        // If the row was written in the meantime, the decision no longer applies.
        guard case .repaired(let reason) = result else { return status.keepOpen(table: decision.name.table, key: decision.name.key) }
        if decision.isOpen {
            noteUncertainty(decision.name.table)
            status.add(decision.name)
        } else if reason == nil {
            status.repaired += 1
        } else {
            status.refused += 1
            status.add(decision.name)
        }
    }

    func checkInvariants() {
        precondition(suspects.count + decisions.count <= Self.suspectLimit, "the number of audit suspects exceeds its limit")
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
            var question = survey.question
            // A server that skips the table answers as if nothing differed. Any other returns a range whose digest is unknown.
            // It is the last range, so that its rows cannot crowd those that differ out of the answer.
            if let last = question.ranges.indices.last, status.unresolved.contains(where: { $0.table === survey.table }) {
                question.ranges[last].digest = AuditRange.unknownDigest
            }
            return .askPeer(question)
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
                status.keepOpen(table: survey.table)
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
