/// Tags of the store operations and results in event logs. The fields follow the tag in declaration order.
private enum OperationTag: UInt8 {
    case apply = 1
    case read = 2
    case saveMembers = 3
}

/// Tags of the store results in event logs.
private enum ResultTag: UInt8 {
    case applied = 1
    case read = 2
    case savedMembers = 3
    case failed = 4
}

/// Tags of the `LedgerChange`s in event logs.
private enum LedgerChangeTag: UInt8 {
    case completed = 1
    case buffered = 2
}

extension ByteWriter {
    package mutating func write(_ operation: StoreOperation) {
        switch operation {
        case .apply(let chunks, let empties):
            write(OperationTag.apply.rawValue)
            writeList(chunks) { $0.write($1) }
            writeList(empties) { $0.write($1) }
            write(VersionGroup(received: chunks, empties).required)
        case .read(let request):
            write(OperationTag.read.rawValue)
            writeWants(request.wants)
            writeInteger(request.byteLimit)
            switch StoreTask(operation) {
            case .audit(let task):
                write(UInt8(1))
                write(task)
            case .snapshot(let task):
                write(UInt8(2))
                write(snapshotTask: task)
            case .apply, .read, .saveMembers: write(UInt8(request.selectsBuiltIns ? 3 : 0))
            }
        case .saveMembers(let members):
            write(OperationTag.saveMembers.rawValue)
            writeList(members) { $0.write($1) }
        }
    }

    package mutating func write(_ result: StoreResult) {
        switch result {
        case .applied(let changes, let refused):
            write(ResultTag.applied.rawValue)
            writeList(changes) { $0.write($1) }
            writeList(refused) {
                $0.write($1.id)
                $0.writeString($1.reason)
                $0.write($1.cause.rawValue)
            }
        case .read(let chunks, let empties, let remaining):
            write(ResultTag.read.rawValue)
            writeList(chunks) { $0.write($1) }
            writeList(empties) { $0.write($1) }
            writeWants(remaining)
        case .savedMembers: write(ResultTag.savedMembers.rawValue)
        case .failed(let reason):
            write(ResultTag.failed.rawValue)
            writeString(reason)
        }
    }

    package mutating func write(_ change: LedgerChange) {
        switch change {
        case .completed(let actor, let versions):
            write(LedgerChangeTag.completed.rawValue)
            write(actor)
            writeRange(versions)
        case .buffered(let chunk):
            write(LedgerChangeTag.buffered.rawValue)
            write(chunk)
        }
    }

    private mutating func write(_ empty: EmptyVersions) {
        write(empty.actor)
        writeRange(empty.versions)
    }
}

extension ByteReader {
    package mutating func readStoreOperation() throws(MalformedInput) -> StoreOperation {
        let tag: OperationTag = try readCase("store operation")
        switch tag {
        case .apply:
            return VersionGroup(chunks: try readChunks(), empties: try readEmpties(), required: try readVersionSets(limit: .max)).operation
        case .read:
            var request = ReadRequest(wants: try readWants(limit: .max), byteLimit: try readInteger())
            switch try readByte() {
            case 0: return .read(request)
            case 2: return StoreOperation(.snapshot(try readSnapshotTask()))
            case 3:
                request.selectsBuiltIns = true
                return .read(request)
            default: return StoreOperation(.audit(try readAuditTask()))
            }
        case .saveMembers: return .saveMembers(try readMembers())
        }
    }

    package mutating func readStoreResult() throws(MalformedInput) -> StoreResult {
        let tag: ResultTag = try readCase("result of the store")
        switch tag {
        case .applied:
            let changes = try readLedgerChanges()
            let refused = try readList(of: "refused chunks", least: 21) { (reader: inout ByteReader) throws(MalformedInput) in
                RefusedChunk(
                    id: try reader.readChunkID(), reason: try reader.readString(), cause: try reader.readCase("cause of a refusal"))
            }
            return .applied(changes: changes, refused: refused)
        case .read: return .read(chunks: try readChunks(), empties: try readEmpties(), remaining: try readWants(limit: .max))
        case .savedMembers: return .savedMembers
        case .failed: return .failed(reason: try readString())
        }
    }

    package mutating func readLedgerChanges() throws(MalformedInput) -> [LedgerChange] {
        try readList(of: "ledger changes", least: 19) { (reader: inout ByteReader) throws(MalformedInput) in
            let tag: LedgerChangeTag = try reader.readCase("ledger change")
            switch tag {
            case .completed: return .completed(try reader.readActor(), versions: try reader.readRange())
            case .buffered: return .buffered(try reader.readChunkID())
            }
        }
    }

    private mutating func readEmpties() throws(MalformedInput) -> [EmptyVersions] {
        try readList(of: "empty ranges", least: 18) { (reader: inout ByteReader) throws(MalformedInput) in
            EmptyVersions(actor: try reader.readActor(), versions: try reader.readRange())
        }
    }
}
