/// The wire encoding of a node's state: for each actor its head, the gaps below the head, and the partial versions.
extension SyncFrame.StateFrame {
    private static let lastFlag: UInt8 = 1

    init(from reader: inout ByteReader) throws(MalformedInput) {
        isLast = try reader.readByte() & Self.lastFlag != 0
        fingerprint = try reader.readFingerprint()
        let count = try reader.readListCount(of: "actors", least: 19)
        state = PeerState()
        state.actors.reserveCapacity(count)
        for _ in 0..<count {
            // Each actor has its own record, so that newer releases can add fields.
            let actor = try reader.readActor()
            var record = try reader.readRecord()
            let head = try record.readVarint()
            guard head > 0 else { throw MalformedInput("an actor state without versions") }
            var entry = ActorState(actor: actor, head: head, gaps: try record.readIntervals())
            guard entry.gaps.max.map({ $0 < head }) ?? true else { throw MalformedInput("a gap that does not lie below the head") }
            let partials = try record.readListCount(of: "partial versions", least: 3)
            for _ in 0..<partials {
                let version = try record.readVarint()
                let lastSequence = try record.readVarint()
                let missing = try record.readIntervals()
                guard version > (entry.partials.last?.version ?? 0), version <= head else {
                    throw MalformedInput("partial versions do not ascend, or exceed the head")
                }
                guard missing.max.map({ $0 <= lastSequence }) ?? true else {
                    throw MalformedInput("a missing sequence number that the version does not have")
                }
                entry.partials.append(PartialState(version: version, lastSequence: lastSequence, missing: missing))
            }
            guard actor > (state.actors.last?.actor ?? ActorID(high: 0, low: 0)) || state.actors.isEmpty else {
                throw MalformedInput("the actors of a state do not ascend")
            }
            state.actors.append(entry)
        }
    }

    func write(to writer: inout ByteWriter) {
        writer.write(isLast ? Self.lastFlag : 0)
        writer.write(fingerprint)
        writer.writeVarint(UInt64(state.actors.count))
        for entry in state.actors {
            writer.write(entry.actor)
            writer.writeRecord { record in
                record.writeVarint(entry.head)
                record.writeIntervals(entry.gaps)
                record.writeVarint(UInt64(entry.partials.count))
                for partial in entry.partials {
                    record.writeVarint(partial.version)
                    record.writeVarint(partial.lastSequence)
                    record.writeIntervals(partial.missing)
                }
            }
        }
    }

    /// Splits a state into one or more frames of about `bytes` bytes. An actor with very many gaps makes a larger frame.
    static func frames(of state: PeerState, fingerprint: Fingerprint, bytes: Int) -> [SyncFrame] {
        var frames: [Self] = []
        var current = Self(fingerprint: fingerprint, isLast: false, state: PeerState())
        var size = 0
        for entry in state.actors {
            // A range takes 2 to 20 bytes, and about 8 in practice.
            let partialRanges = entry.partials.reduce(0) { $0 + 2 + $1.missing.ranges.count }
            let estimate = 24 + 8 * (entry.gaps.ranges.count + partialRanges)
            if size > 0, size + estimate > bytes {
                frames.append(current)
                current.state.actors.removeAll()
                size = 0
            }
            current.state.actors.append(entry)
            size += estimate
        }
        current.isLast = true
        frames.append(current)
        return frames.map { .state($0) }
    }
}
