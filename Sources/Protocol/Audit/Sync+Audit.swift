/// Audits ride on sessions: once a session has brought all that its server had, the two can compare their rows.
extension Sync {
    /// A session has nothing more to bring. It ends, unless there is something to compare.
    mutating func conclude(at index: Int, now: Instant, context: NodeContext, into outputs: inout [Output]) {
        guard audit.session == nil, audit.isWanted(now: now) else {
            return finish(at: index, restFor: .zero, now: now, into: &outputs)
        }
        audit.begin(own[index].id)
        own[index].state = .auditing
        auditOn(at: index, now: now, context: context, into: &outputs)
    }

    /// The next exchange of the session, or its end.
    private mutating func auditOn(at index: Int, now: Instant, context: NodeContext, into outputs: inout [Output]) {
        // Here, because fewer answers are wanted once a member has gone.
        let decisions = audit.decide(own: actor, others: context.members.count - 1) { mark in
            context.ledger.isComplete(mark.actor, mark.version)
        }
        for decision in decisions {
            askStore(decision.task, into: &outputs)
            audit.decisions[auditSerial] = decision
        }
        let isOverdue = now - own[index].openedAt >= configuration.sessionLimit
        if !isOverdue, !own[index].hasVoted {
            own[index].hasVoted = true
            if let question = audit.question(for: own[index].server.actor) { return ask(question, own[index].id, into: &outputs) }
        }
        if !isOverdue, audit.waitForStore() { return }
        if !isOverdue, let task = audit.nextSlice() { return askStore(task, into: &outputs) }
        endAudit(at: index, now: now, into: &outputs)
    }

    private mutating func endAudit(at index: Int, now: Instant, into outputs: inout [Output]) {
        audit.end(own[index].id)
        finish(at: index, restFor: .zero, now: now, into: &outputs)
        // The votes that are missing, and the rest of a pass that somebody waits for.
        if !audit.suspects.isEmpty || audit.isStaying || audit.isHurried { plan(at: now + configuration.minimumInterval, into: &outputs) }
    }

    private func ask(_ question: AuditQuestion, _ id: SessionID, into outputs: inout [Output]) {
        var writer = ByteWriter()
        SyncFrame.examine(question).write(to: &writer)
        write(writer, to: id, into: &outputs)
    }

    private mutating func askStore(_ task: AuditTask, into outputs: inout [Output]) {
        auditSerial += 1
        outputs.append(.audit(task, serial: auditSerial))
    }

    /// Our own store has answered.
    mutating func audited(_ result: AuditResult?, serial: UInt64, now: Instant, context: NodeContext, into outputs: inout [Output]) {
        if let decision = audit.decisions.removeValue(forKey: serial) {
            audit.settled(decision, result)
            guard audit.isWaiting, audit.decisions.isEmpty, let id = audit.session, let index = own.firstIndex(where: { $0.id == id })
            else { return }
            own[index].heardAt = now
            return auditOn(at: index, now: now, context: context, into: &outputs)
        }
        // What was asked for a session that is gone.
        guard serial == auditSerial, let id = audit.session, let index = own.firstIndex(where: { $0.id == id }) else { return }
        own[index].heardAt = now
        switch (audit.step, result) {
        case (.surveying, .survey(let survey?)):
            var question = AuditQuestion(table: survey.table, shape: survey.shape)
            question.ranges = survey.ranges
            audit.step = .asking(survey, nil)
            ask(question, id, into: &outputs)
        case (.surveying, .survey(nil)):
            audit.finishPass(now: now)
            endAudit(at: index, now: now, into: &outputs)
        case (.comparing(let survey, let theirs), .answer(let ours)):
            audit.compare(ours, theirs, survey)
            // Of the rows that were just found the server has not been asked yet.
            own[index].hasVoted = false
            auditOn(at: index, now: now, context: context, into: &outputs)
        default:
            // The store failed.
            endAudit(at: index, now: now, into: &outputs)
        }
    }

    /// The server tells its rows; the end of its answer follows.
    mutating func auditAnswered(_ answer: AuditAnswer) {
        switch audit.step {
        case .asking(let survey, _): audit.step = .asking(survey, answer)
        case .voting(let question, _): audit.step = .voting(question, answer)
        case .surveying, .comparing: break
        }
    }

    /// The end of a server's answer.
    mutating func auditAnswerEnded(at index: Int, now: Instant, context: NodeContext, into outputs: inout [Output]) {
        switch audit.step {
        case .asking(let survey, let answer?):
            guard !answer.ranges.isEmpty else {
                audit.passed(survey)
                return auditOn(at: index, now: now, context: context, into: &outputs)
            }
            var question = AuditQuestion(table: survey.table, shape: survey.shape)
            question.ranges = survey.ranges
            let told = Set(answer.ranges.map(\.index))
            for index in question.ranges.indices where told.contains(index) { question.ranges[index].digest = AuditRange.unknownDigest }
            audit.step = .comparing(survey, answer)
            askStore(.examine(question), into: &outputs)
        case .voting(let question, let answer?):
            audit.count(answer, to: question, by: own[index].server.actor)
            auditOn(at: index, now: now, context: context, into: &outputs)
        case .asking, .voting, .surveying, .comparing:
            // A server of an earlier build does not know the question.
            endAudit(at: index, now: now, into: &outputs)
        }
    }

    // MARK: The server's side

    /// The part of a question that this node can answer: of single rows those whose versions it knows.
    func answerable(_ question: AuditQuestion, ledger: VersionLedger) -> AuditQuestion {
        var question = question
        question.keys.removeAll { key in !key.needs.allSatisfy { ledger.isComplete($0.actor, $0.version) } }
        return question
    }

    /// A member that can tell something about a row that differs, when there is such a row.
    func voter(among members: MemberTable, _ isAvailable: (ActorID) -> Bool) -> MemberRecord? {
        guard !audit.suspects.isEmpty else { return nil }
        return members.first { audit.needsVote(of: $0.actor) && isAvailable($0.actor) }
    }
}
