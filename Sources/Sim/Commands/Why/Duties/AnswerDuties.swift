import PatinaProtocol
import PatinaSimEngine
import PatinaStore

/// What a store's answers owe to its rows: those for peers that sync, and for audits.
struct AnswerDuties {
    private struct Question: Hashable {
        let life: Life
        let token: StoreToken
    }

    private var asked: [Question: StoreTask] = [:]

    mutating func lapse(in ioLog: NodeIOLog) -> String? {
        for case (let host, .store(let operation, let token)) in ioLog.effects {
            let task = StoreTask(operation)
            if task.kind == .read || task.kind == .audit { asked[Question(life: Life(host), token: token)] = task }
        }
        for case (let host, .stored(let token, let result)) in ioLog.events {
            guard let task = asked.removeValue(forKey: Question(life: Life(host), token: token)) else { continue }
            let words: String?
            switch (task, StoreReply(result, answering: task.kind)) {
            case (.audit(let step), .audit(let outcome)): words = host.look { StoredRows(reader: $0).lapse(in: outcome, to: step) }
            case (_, .read(_, let empties, _)) where !empties.isEmpty:
                words = host.look { StoredRows(reader: $0).lapse(inEmpties: empties) }
            default: continue
            }
            if let words { return "the store of node:\(host.index) \(words)" }
        }
        return nil
    }
}

/// The rows of a store, with the versions that wrote them.
private struct StoredRows {
    let reader: StoreReader

    /// Slices of rows that one look reads at most.
    private static let slicesMaximum = 16

    func lapse(inEmpties empties: [EmptyVersions]) -> String? {
        var place = AuditPlace()
        for _ in 0..<Self.slicesMaximum {
            guard let slice = slice(after: place) else { break }
            for mark in (list(slice.ranges, of: slice.table, slice.shape)?.ranges ?? []).flatMap(\.rows).flatMap(\.cells).map(\.mark)
            where empties.contains(where: { $0.actor == mark.actor && $0.versions.contains(mark.version) }) {
                return "told a peer that nothing is left of version \(mark.version) of \(mark.actor), which a row of \(slice.table) "
                    + "still has a value of"
            }
            place = slice.end
        }
        return nil
    }

    func lapse(in result: AuditResult, to task: AuditTask) -> String? {
        switch (task, result) {
        case (.survey(let place), .survey(let next)):
            guard place.key != nil, next?.table != place.table || next?.ranges.first?.after != place.key, shape(of: place.table) != nil
            else { return nil }
            return "did not go on with the audit of \(place.table) where that had stopped"
        case (.examine(let question), .answer(let answer)):
            return shape(of: question.table) == question.shape ? lapse(in: answer, to: question) : nil
        case (.repair(let table, _, let wanted), .repaired(nil)):
            guard let shape = shape(of: table) else { return nil }
            var question = AuditQuestion(table: table, shape: shape)
            question.keys = [AuditQuestion.Key(key: wanted.key, needs: [])]
            guard let row = examine(question)?.rows.first, row.digest != wanted.digest else { return nil }
            return "said that it has mended a row of \(table), which is not what the audit had decided"
        default: return nil
        }
    }

    /// An answer that has anything may have had no room for more.
    private func lapse(in answer: AuditAnswer, to question: AuditQuestion) -> String? {
        guard answer.ranges.isEmpty, answer.rows.isEmpty, answer.doubts.isEmpty else { return nil }
        // A row that is too large is not told, nor one whose key the table cannot have.
        if !question.keys.isEmpty, examine(question)?.rows.isEmpty == false {
            return "was asked by an audit how it has rows of \(question.table), and told of none"
        }
        for range in list(question.ranges, of: question.table, question.shape)?.ranges ?? [] where !range.isCut {
            var digest = RangeDigest()
            for row in range.rows { digest.add(row) }
            guard digest.take() != question.ranges[range.index].digest else { continue }
            return "told an audit of no difference, although its rows of \(question.table) are others than those that were compared"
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
