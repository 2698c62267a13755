import PatinaProtocol
import PatinaSimEngine
import PatinaStore

/// Checks that a store's responses to sync and audit requests are consistent with its rows.
struct ResponseObligations {
    private struct Question: Hashable {
        let processRun: HostProcess
        let token: StoreToken
    }

    private var asked: [Question: StoreTask] = [:]

    mutating func violation(in ioLog: NodeIOLog) -> String? {
        for case (let host, .store(let operation, let token)) in ioLog.effects {
            let task = StoreTask(operation)
            if task.kind == .read || task.kind == .audit { asked[Question(processRun: HostProcess(host), token: token)] = task }
        }
        for case (let host, .stored(let token, let result)) in ioLog.events {
            guard let task = asked.removeValue(forKey: Question(processRun: HostProcess(host), token: token)) else { continue }
            let words: String?
            switch (task, StoreReply(result, answering: task.kind)) {
            case (.audit(let step), .audit(let outcome)): words = host.look { StoredRows(reader: $0).violation(in: outcome, to: step) }
            case (_, .read(_, let empties, _)) where !empties.isEmpty:
                words = host.look { StoredRows(reader: $0).violation(inEmpties: empties) }
            default: continue
            }
            if let words { return "the store of node:\(host.index) \(words)" }
        }
        return nil
    }
}

/// Reads a store's rows with the versions that wrote them, to verify its responses independently.
private struct StoredRows {
    let reader: StoreReader

    /// The maximum number of row slices read in one check.
    private static let slicesMaximum = 16

    func violation(inEmpties empties: [EmptyVersions]) -> String? {
        var place = AuditPlace()
        for _ in 0..<Self.slicesMaximum {
            guard let slice = slice(after: place) else { break }
            for mark in (list(slice.ranges, of: slice.table, slice.shape)?.ranges ?? []).flatMap(\.rows).flatMap(\.cells).map(\.mark)
            where empties.contains(where: { $0.actor == mark.actor && $0.versions.contains(mark.version) }) {
                return "reported to a peer that version \(mark.version) of \(mark.actor) is empty, but a row of \(slice.table) still has a "
                    + "value from it"
            }
            place = slice.end
        }
        return nil
    }

    func violation(in result: AuditResult, to task: AuditTask) -> String? {
        switch (task, result) {
        case (.survey(let place), .survey(let next)):
            guard place.key != nil, next?.table != place.table || next?.ranges.first?.after != place.key, shape(of: place.table) != nil
            else { return nil }
            return "did not resume the audit of \(place.table) where it had stopped"
        case (.examine(let question), .answer(let answer)):
            return shape(of: question.table) == question.shape ? violation(in: answer, to: question) : nil
        case (.repair(let table, _, let wanted), .repaired(nil)):
            guard let shape = shape(of: table) else { return nil }
            var question = AuditQuestion(table: table, shape: shape)
            question.keys = [AuditQuestion.Key(key: wanted.key, needs: [])]
            guard let row = examine(question)?.rows.first, row.digest != wanted.digest else { return nil }
            return "reported that it repaired a row of \(table), but the row is not what the audit decided"
        default: return nil
        }
    }

    /// Only empty responses are checked, because others may have been truncated.
    private func violation(in answer: AuditAnswer, to question: AuditQuestion) -> String? {
        guard answer.ranges.isEmpty, answer.rows.isEmpty, answer.uncertainRows.isEmpty else { return nil }
        // A response omits rows that are too large and keys that are invalid for the table.
        if !question.keys.isEmpty, examine(question)?.rows.isEmpty == false {
            return "returned no rows when an audit requested existing rows of \(question.table)"
        }
        for range in list(question.ranges, of: question.table, question.shape)?.ranges ?? [] where !range.isCut {
            var digest = RangeDigest()
            for row in range.rows { digest.add(row) }
            guard digest.take() != question.ranges[range.index].digest else { continue }
            return "reported no difference to an audit, although its rows of \(question.table) differ"
        }
        return nil
    }

    // MARK: Reading

    private func slice(after place: AuditPlace) -> AuditSurvey? {
        if case .audit(.survey(let slice)) = reader.execute(.audit(.survey(after: place))) { slice } else { nil }
    }

    private func examine(_ question: AuditQuestion) -> AuditAnswer? {
        if case .audit(.answer(let answer)) = reader.execute(.audit(.examine(question))) { answer } else { nil }
    }

    private func list(_ ranges: [AuditRange], of table: String, _ shape: UInt64) -> AuditAnswer? {
        var question = AuditQuestion(table: table, shape: shape)
        question.ranges = ranges.map { AuditRange(after: $0.after, through: $0.through, digest: AuditRange.unknownDigest) }
        return examine(question)
    }

    /// Nil for a table that is not there, or is paused.
    private func shape(of table: String) -> UInt64? {
        // No row has an empty key, so none is read.
        slice(after: AuditPlace(table: table, key: [])).flatMap { $0.table == table ? $0.shape : nil }
    }
}
