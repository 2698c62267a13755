/// The encoding of audit questions and answers in sync frames and event logs (`Sources/Protocol/wire-format.md`, "Sync").
extension ByteWriter {
    package mutating func write(_ task: AuditTask) {
        switch task {
        case .survey(let place):
            write(UInt8(1))
            writeString(place.table)
            write(place.key)
        case .examine(let question):
            write(UInt8(2))
            write(question)
        case .repair(let table, let present, let row):
            write(UInt8(3))
            writeString(table)
            write(present)
            write(row)
        }
    }

    package mutating func write(_ result: AuditResult) {
        switch result {
        case .survey(let survey):
            write(UInt8(1))
            guard let survey else { return }
            writeString(survey.table)
            write(survey.shape)
            writeVarint(UInt64(survey.rows))
            write(survey.ranges)
        case .answer(let answer):
            write(UInt8(2))
            write(answer)
        case .repaired(let reason):
            write(UInt8(3))
            if let reason { writeString(reason) }
        case .outdated: write(UInt8(4))
        case .unproven(let uncertainty):
            write(UInt8(5))
            write(uncertainty.rawValue)
        }
    }

    package mutating func write(_ question: AuditQuestion) {
        writeString(question.table)
        write(question.shape)
        write(question.ranges)
        writeVarint(UInt64(question.keys.count))
        for key in question.keys {
            writeBytes(key.key)
            writeVarint(UInt64(key.needs.count))
            for mark in key.needs { write(mark) }
        }
    }

    package mutating func write(_ answer: AuditAnswer) {
        writeVarint(UInt64(answer.ranges.count))
        for range in answer.ranges {
            writeVarint(UInt64(range.index))
            write(UInt8(range.isCut ? 1 : 0))
            write(range.rows)
        }
        write(answer.rows)
        // This list comes last and is omitted when empty. Older releases ignore it and treat the rows as unanswered.
        guard !answer.uncertainRows.isEmpty else { return }
        write(AuditAnswer.uncertainRowsMark)
        writeVarint(UInt64(answer.uncertainRows.count))
        for uncertainty in answer.uncertainRows {
            writeBytes(uncertainty.key)
            write(uncertainty.reason.rawValue)
        }
    }

    /// Distinguishes nil from an empty key.
    private mutating func write(_ key: [UInt8]?) {
        write(UInt8(key == nil ? 0 : 1))
        if let key { writeBytes(key) }
    }

    private mutating func write(_ ranges: [AuditRange]) {
        writeVarint(UInt64(ranges.count))
        for range in ranges {
            write(range.after)
            write(range.through)
            write(range.digest)
        }
    }

    private mutating func write(_ rows: [AuditedRow]) {
        writeVarint(UInt64(rows.count))
        for row in rows { write(row) }
    }

    private mutating func write(_ mark: AuditedRow.Mark) {
        write(mark.actor)
        writeVarint(mark.version)
        writeVarint(mark.sequence)
    }

    private mutating func write(_ row: AuditedRow) {
        writeRecord { writer in
            writer.writeBytes(row.key)
            writer.writeVarint(row.causalLength)
            writer.writeVarint(UInt64(row.cells.count))
            for cell in row.cells {
                writer.writeString(cell.column)
                writer.writeVarint(cell.columnVersion)
                writer.write(cell.mark)
                var value: [UInt8] = []
                ValueCodec.append(cell.value, to: &value)
                writer.write(contentsOf: value)
            }
            writer.write(UInt8(row.sentinel == nil ? 0 : 1))
            if let sentinel = row.sentinel { writer.write(sentinel) }
            writer.writeVarint(UInt64(row.origins.count))
            for origin in row.origins {
                writer.write(origin.actor)
                writer.writeVarint(origin.version)
                writer.write(origin.timestamp.ntp64)
                writer.writeVarint(origin.lastSequence)
            }
        }
    }
}

extension ByteReader {
    mutating func readAuditTask() throws(MalformedInput) -> AuditTask {
        let tag = try readByte()
        switch tag {
        case 1: return .survey(after: AuditPlace(table: try readString(), key: try readAuditKey()))
        case 2: return .examine(try readAuditQuestion())
        case 3: return .repair(table: try readString(), present: try readUInt64(), row: try readAuditedRow())
        default: throw MalformedInput("unknown audit task kind \(tag)")
        }
    }

    mutating func readAuditResult() throws(MalformedInput) -> AuditResult {
        let tag = try readByte()
        switch tag {
        case 1:
            if isAtEnd { return .survey(nil) }
            let (table, shape) = (try readString(), try readUInt64())
            let rows = try readCount(limit: .max, of: "audited rows")
            return .survey(AuditSurvey(table: table, shape: shape, ranges: try readAuditRanges(), rows: rows))
        case 2: return .answer(try readAuditAnswer())
        case 3: return .repaired(isAtEnd ? nil : try readString())
        case 4: return .outdated
        case 5: return .unproven(AuditUncertainty(rawValue: try readByte()) ?? .dropped)
        default: throw MalformedInput("unknown audit result kind \(tag)")
        }
    }

    package mutating func readAuditQuestion() throws(MalformedInput) -> AuditQuestion {
        var question = AuditQuestion(table: try readString(), shape: try readUInt64())
        question.ranges = try readAuditRanges()
        let count = try readListCount(of: "audited keys", least: 2, limit: AuditQuestion.keyLimit)
        for _ in 0..<count {
            let key = Array(try readBytes())
            let needed = try readListCount(of: "needed versions", least: 18)
            var needs: [AuditedRow.Mark] = []
            for _ in 0..<needed { needs.append(try readMark()) }
            question.keys.append(AuditQuestion.Key(key: key, needs: needs))
        }
        return question
    }

    package mutating func readAuditAnswer() throws(MalformedInput) -> AuditAnswer {
        var answer = AuditAnswer()
        let count = try readListCount(of: "audited ranges", least: 3, limit: AuditQuestion.rangeLimit)
        for _ in 0..<count {
            let index = try readCount(limit: AuditQuestion.rangeLimit, of: "an audited range")
            let isCut = try readByte() != 0
            answer.ranges.append(AuditAnswer.Range(index: index, rows: try readAuditedRows(), isCut: isCut))
        }
        answer.rows = try readAuditedRows()
        guard !isAtEnd, try readByte() == AuditAnswer.uncertainRowsMark else { return answer }
        for _ in 0..<(try readListCount(of: "doubtful rows", least: 2, limit: AuditQuestion.keyLimit)) {
            let key = Array(try readBytes())
            // An unknown reason from a newer release still means that the row is uncertain.
            answer.uncertainRows.append(AuditAnswer.UncertainRow(key: key, reason: AuditUncertainty(rawValue: try readByte()) ?? .dropped))
        }
        return answer
    }

    private mutating func readAuditKey() throws(MalformedInput) -> [UInt8]? { try readByte() == 0 ? nil : Array(try readBytes()) }

    private mutating func readAuditRanges() throws(MalformedInput) -> [AuditRange] {
        let count = try readListCount(of: "ranges to audit", least: 10, limit: AuditQuestion.rangeLimit)
        var ranges: [AuditRange] = []
        for _ in 0..<count {
            ranges.append(AuditRange(after: try readAuditKey(), through: try readAuditKey(), digest: try readUInt64()))
        }
        return ranges
    }

    private mutating func readAuditedRows() throws(MalformedInput) -> [AuditedRow] {
        let count = try readListCount(of: "audited rows", least: 6)
        var rows: [AuditedRow] = []
        for _ in 0..<count { rows.append(try readAuditedRow()) }
        return rows
    }

    private mutating func readMark() throws(MalformedInput) -> AuditedRow.Mark {
        AuditedRow.Mark(actor: try readActor(), version: try readVarint(), sequence: try readVarint())
    }

    private mutating func readAuditedRow() throws(MalformedInput) -> AuditedRow {
        var record = try readRecord()
        var row = AuditedRow(key: Array(try record.readBytes()), causalLength: try record.readVarint(), cells: [], sentinel: nil)
        let cells = try record.readListCount(of: "audited cells", least: 20)
        for _ in 0..<cells {
            let (column, columnVersion, mark) = (try record.readString(), try record.readVarint(), try record.readMark())
            let value = try ValueCodec.read(from: &record)
            row.cells.append(AuditedRow.Cell(column: column, columnVersion: columnVersion, mark: mark, value: value))
        }
        if try record.readByte() != 0 { row.sentinel = try record.readMark() }
        let origins = try record.readListCount(of: "origins of a row", least: 26)
        for _ in 0..<origins {
            row.origins.append(
                AuditedRow.Origin(
                    actor: try record.readActor(), version: try record.readVarint(),
                    timestamp: HybridTimestamp(ntp64: try record.readUInt64()), lastSequence: try record.readVarint()))
        }
        return row
    }
}
