/// Tags of the snapshot tasks and results in event logs and in the public store enums. The fields follow the tag in declaration order.
private enum SnapshotTaskTag: UInt8 {
    case assess = 1
    case write, install, dropTaken, estimate, make, read, dropMade
}

/// Tags of the snapshot results in event logs.
private enum SnapshotResultTag: UInt8 {
    case done = 1
    case facts, made, piece, installed, refused, factsWithShapes
}

extension ByteWriter {
    package mutating func write(snapshotTask task: SnapshotTask) {
        switch task {
        case .assess: write(SnapshotTaskTag.assess.rawValue)
        case .write(let offset, let piece):
            write(SnapshotTaskTag.write.rawValue)
            writeVarint(offset)
            writeBytes(piece)
        case .install: write(SnapshotTaskTag.install.rawValue)
        case .dropTaken: write(SnapshotTaskTag.dropTaken.rawValue)
        case .estimate(let wants):
            write(SnapshotTaskTag.estimate.rawValue)
            writeWants(wants)
        case .make(let isFirst):
            write(SnapshotTaskTag.make.rawValue)
            write(UInt8(isFirst ? 1 : 0))
        case .read(let offset, let count, let kept):
            write(SnapshotTaskTag.read.rawValue)
            for number in [offset, UInt64(count), kept] { writeVarint(number) }
        case .dropMade: write(SnapshotTaskTag.dropMade.rawValue)
        }
    }

    package mutating func write(snapshotResult result: SnapshotResult) {
        switch result {
        case .done: write(SnapshotResultTag.done.rawValue)
        case .facts(let facts):
            write((facts.otherShapes.isEmpty ? SnapshotResultTag.facts : .factsWithShapes).rawValue)
            for number in [facts.shape, facts.freeSpace, facts.databaseBytes, facts.wantedCells, facts.allCells] { writeVarint(number) }
            if !facts.otherShapes.isEmpty { writeList(facts.otherShapes) { $0.writeVarint($1) } }
        case .made(let count, let isWhole, let isUrgent):
            write(SnapshotResultTag.made.rawValue)
            writeVarint(count)
            for flag in [isWhole, isUrgent] { write(UInt8(flag ? 1 : 0)) }
        case .piece(let piece):
            write(SnapshotResultTag.piece.rawValue)
            writeBytes(piece)
        case .installed(let changes):
            write(SnapshotResultTag.installed.rawValue)
            writeList(changes) { $0.write($1) }
        case .refused(let reason):
            write(SnapshotResultTag.refused.rawValue)
            writeString(reason)
        }
    }
}

extension ByteReader {
    mutating func readSnapshotTask() throws(MalformedInput) -> SnapshotTask {
        let tag: SnapshotTaskTag = try readCase("snapshot task")
        switch tag {
        case .assess: return .assess
        case .write: return .write(offset: try readVarint(), Array(try readBytes()))
        case .install: return .install
        case .dropTaken: return .dropTaken
        case .estimate: return .estimate(try readWants(limit: .max))
        case .make: return .make(isFirst: try readByte() != 0)
        case .read:
            let (offset, count) = (try readVarint(), try readCount(limit: Int(Int32.max), of: "bytes of a piece"))
            return .read(offset: offset, count: count, keepingFrom: try readVarint())
        case .dropMade: return .dropMade
        }
    }

    mutating func readSnapshotResult() throws(MalformedInput) -> SnapshotResult {
        let tag: SnapshotResultTag = try readCase("snapshot result")
        switch tag {
        case .done: return .done
        case .facts, .factsWithShapes:
            var facts = SnapshotEstimate(shape: try readVarint(), freeSpace: try readVarint())
            (facts.databaseBytes, facts.wantedCells, facts.allCells) = (try readVarint(), try readVarint(), try readVarint())
            for _ in 0..<(tag == .facts ? 0 : try readCount(limit: remaining, of: "shapes")) { facts.otherShapes.append(try readVarint()) }
            return .facts(facts)
        case .made: return .made(bytes: try readVarint(), isWhole: try readByte() != 0, isUrgent: try readByte() != 0)
        case .piece: return .piece(Array(try readBytes()))
        case .installed: return .installed(try readLedgerChanges())
        case .refused: return .refused(try readString())
        }
    }
}
