/// Tags of the effects in event logs. The fields follow the tag in declaration order, and deadlines are relative to the event's time.
private enum EffectTag: UInt8 {
    case sendDatagram = 1
    case sendMessage = 2
    /// A message with the same bytes as the previous message of this event, as when broadcast sends to several peers.
    case sendMessageAgain = 3
    case openSession = 4
    case writeSession = 5
    case finishSession = 6
    case resetSession = 7
    case store = 8
    case schedule = 9
    case notify = 10
    case measure = 11
    case showMembers = 12
}

extension ByteWriter {
    /// The effects of one event.
    mutating func writeEffects(_ effects: [Effect], now: Instant) {
        writeVarint(UInt64(effects.count))
        var message: [UInt8]?
        for effect in effects { write(effect, now: now, message: &message) }
    }

    private mutating func write(_ tag: EffectTag) { write(tag.rawValue) }

    private mutating func write(_ effect: Effect, now: Instant, message: inout [UInt8]?) {
        switch effect {
        case .sendDatagram(let address, let bytes):
            write(EffectTag.sendDatagram)
            write(address)
            writeBytes(bytes)
        case .sendMessage(let address, let bytes):
            let isAgain = message == bytes
            write(isAgain ? EffectTag.sendMessageAgain : EffectTag.sendMessage)
            write(address)
            guard !isAgain else { return }
            writeBytes(bytes)
            message = bytes
        case .openSession(let session, let address):
            write(EffectTag.openSession)
            write(session)
            write(address)
        case .writeSession(let session, let bytes):
            write(EffectTag.writeSession)
            write(session)
            writeBytes(bytes)
        case .finishSession(let session):
            write(EffectTag.finishSession)
            write(session)
        case .resetSession(let session):
            write(EffectTag.resetSession)
            write(session)
        case .store(let operation, let token):
            write(EffectTag.store)
            write(operation)
            writeVarint(token.number)
        case .showMembers(let changes):
            write(EffectTag.showMembers)
            writeList(changes.forgotten) { $0.write($1) }
            writeList(changes.rows) { $0.write($1) }
        case .schedule(let timer, let instant):
            write(EffectTag.schedule)
            write(timer)
            writeSignedVarint(instant.nanoseconds &- now.nanoseconds)
        case .notify(let notice):
            write(EffectTag.notify)
            write(notice)
        case .measure(let measurement):
            write(EffectTag.measure)
            write(measurement)
        }
    }
}

extension ByteWriter {
    fileprivate mutating func write(_ row: MemberChanges.Row) {
        write(row.record)
        write(row.state.rawValue)
        writeBytes(row.attributes.bytes)
        writeInteger(row.roundTripClass ?? -1)
    }
}

extension ByteReader {
    mutating func readEffects(now: Instant) throws(MalformedInput) -> [Effect] {
        let count = try readListCount(of: "effects", least: 2, limit: .max)
        var effects: [Effect] = []
        effects.reserveCapacity(min(count, 4_096))
        var message: [UInt8]?
        for _ in 0..<count { effects.append(try readEffect(now: now, message: &message)) }
        return effects
    }

    private mutating func readEffect(now: Instant, message: inout [UInt8]?) throws(MalformedInput) -> Effect {
        let tag: EffectTag = try readCase("effect")
        switch tag {
        case .sendDatagram: return .sendDatagram(to: try readAddress(), bytes: Array(try readBytes()))
        case .sendMessage:
            let address = try readAddress()
            let bytes = Array(try readBytes())
            message = bytes
            return .sendMessage(to: address, bytes: bytes)
        case .sendMessageAgain:
            guard let message else { throw MalformedInput("a repeated message has no preceding message") }
            return .sendMessage(to: try readAddress(), bytes: message)
        case .openSession: return .openSession(try readSession(), to: try readAddress())
        case .writeSession: return .writeSession(try readSession(), bytes: Array(try readBytes()))
        case .finishSession: return .finishSession(try readSession())
        case .resetSession: return .resetSession(try readSession())
        case .store: return .store(try readStoreOperation(), StoreToken(try readVarint()))
        case .showMembers:
            let forgotten = try readList(of: "actors", least: 16) { (reader: inout ByteReader) throws(MalformedInput) in
                try reader.readActor()
            }
            return .showMembers(
                MemberChanges(
                    forgotten: forgotten,
                    rows: try readList(of: "member rows", least: 27) { (reader: inout ByteReader) throws(MalformedInput) in
                        try reader.readMemberRow()
                    }))
        case .schedule:
            let timer = try readTimer()
            return .schedule(timer, at: Instant(nanoseconds: now.nanoseconds &+ (try readSignedVarint())))
        case .notify: return .notify(try readNotice())
        case .measure: return .measure(try readMeasurement())
        }
    }
    private mutating func readMemberRow() throws(MalformedInput) -> MemberChanges.Row {
        let record = try readMemberRecord()
        let state: Member.State = try readCase("state of a member")
        let attributes = try MemberAttributes(bytes: try readBytes())
        let roundTripClass = try readInteger()
        return MemberChanges.Row(
            record: record, state: state, attributes: attributes, roundTripClass: roundTripClass < 0 ? nil : roundTripClass)
    }
}
