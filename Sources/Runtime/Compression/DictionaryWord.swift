import PatinaProtocol

/// What two nodes say to each other about a dictionary: `docs/internals/compression.md`, "On the wire".
struct DictionaryWord: Equatable {
    enum Kind: UInt8 {
        /// "I have this one, and would write with it."
        case offer = 1
        /// "Send it."
        case want = 2
        /// Here it is.
        case content = 3
        /// "I have it."
        case have = 4
        /// "I could not read your message: I lack its dictionary." Names none.
        case lack = 5
    }

    var kind: Kind
    /// The address that a message comes from need not be the one that its sender is known by.
    var sender: ActorID
    var name = DictionaryName(fingerprint: .zero, epoch: 0)
    var content: ArraySlice<UInt8> = []

    var bytes: [UInt8] {
        var writer = ByteWriter()
        writer.write(kind.rawValue)
        writer.write(sender)
        writer.write(name.fingerprint)
        writer.writeVarint(name.epoch)
        writer.writeBytes(content)
        return writer.bytes
    }

    /// Nil for a kind of a later build.
    static func read(_ bytes: ArraySlice<UInt8>) throws(MalformedInput) -> DictionaryWord? {
        var reader = ByteReader(bytes)
        guard let kind = Kind(rawValue: try reader.readByte()) else { return nil }
        let sender = try reader.readActor()
        let name = DictionaryName(fingerprint: try reader.readFingerprint(), epoch: try reader.readVarint())
        let content = try reader.readBytes()
        guard content.count <= CompressionLimits.dictionaryBytes else { throw MalformedInput("a dictionary of \(content.count) bytes") }
        return DictionaryWord(kind: kind, sender: sender, name: name, content: content)
    }
}

/// Which dictionary is meant, and where it stands: of those that were trained, all nodes take the greatest.
struct DictionaryName: Comparable {
    var fingerprint: Fingerprint
    /// One more than that of the dictionary which it has beaten. 0: an operator chose it for a node, and no other writes with it.
    var epoch: UInt64

    var isTrained: Bool { epoch > 0 }

    static func < (left: DictionaryName, right: DictionaryName) -> Bool {
        (left.epoch, left.fingerprint.high, left.fingerprint.low) < (right.epoch, right.fingerprint.high, right.fingerprint.low)
    }
}
