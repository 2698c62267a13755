/// Tasks and results as bytes, between a node and its own store and in event logs: a tag, then the fields in the order of their
/// declaration.
private enum CopyTaskTag: UInt8 {
    case assess = 1
    case write, install, dropTaken, estimate, make, read, dropMade
}

private enum CopyResultTag: UInt8 {
    case done = 1
    case facts, made, piece, installed, refused
}

extension ByteWriter {
    package mutating func write(copyTask task: CopyTask) {
        switch task {
        case .assess: write(CopyTaskTag.assess.rawValue)
        case .write(let offset, let piece):
            write(CopyTaskTag.write.rawValue)
            writeVarint(offset)
            writeBytes(piece)
        case .install: write(CopyTaskTag.install.rawValue)
        case .dropTaken: write(CopyTaskTag.dropTaken.rawValue)
        case .estimate(let wants):
            write(CopyTaskTag.estimate.rawValue)
            writeWants(wants)
        case .make(let isFirst):
            write(CopyTaskTag.make.rawValue)
            write(UInt8(isFirst ? 1 : 0))
        case .read(let offset, let count, let kept):
            write(CopyTaskTag.read.rawValue)
            for number in [offset, UInt64(count), kept] { writeVarint(number) }
        case .dropMade: write(CopyTaskTag.dropMade.rawValue)
        }
    }

    package mutating func write(copyResult result: CopyResult) {
        switch result {
        case .done: write(CopyResultTag.done.rawValue)
        case .facts(let facts):
            write(CopyResultTag.facts.rawValue)
            for number in [facts.shape, facts.room, facts.databaseBytes, facts.wantedCells, facts.allCells] { writeVarint(number) }
        case .made(let count, let isWhole, let isUrgent):
            write(CopyResultTag.made.rawValue)
            writeVarint(count)
            for flag in [isWhole, isUrgent] { write(UInt8(flag ? 1 : 0)) }
        case .piece(let piece):
            write(CopyResultTag.piece.rawValue)
            writeBytes(piece)
        case .installed(let changes):
            write(CopyResultTag.installed.rawValue)
            writeList(changes) { $0.write($1) }
        case .refused(let reason):
            write(CopyResultTag.refused.rawValue)
            writeString(reason)
        }
    }
}

extension ByteReader {
    mutating func readCopyTask() throws(MalformedInput) -> CopyTask {
        let tag: CopyTaskTag = try readCase("task of a copy")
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

    mutating func readCopyResult() throws(MalformedInput) -> CopyResult {
        let tag: CopyResultTag = try readCase("result of a copy")
        switch tag {
        case .done: return .done
        case .facts:
            var facts = CopyFacts(shape: try readVarint(), room: try readVarint())
            (facts.databaseBytes, facts.wantedCells, facts.allCells) = (try readVarint(), try readVarint(), try readVarint())
            return .facts(facts)
        case .made: return .made(bytes: try readVarint(), isWhole: try readByte() != 0, isUrgent: try readByte() != 0)
        case .piece: return .piece(Array(try readBytes()))
        case .installed: return .installed(try readLedgerChanges())
        case .refused: return .refused(try readString())
        }
    }
}
