import PatinaProtocol

/// A message of the protocol by which two nodes agree on a dictionary. The wire format is in `Sources/Runtime/compression.md`.
struct DictionaryMessage: Equatable {
    enum Kind: UInt8 {
        /// The sender has this dictionary and wants to compress with it.
        case offer = 1
        /// The sender requests the dictionary.
        case want = 2
        /// The message contains the dictionary.
        case content = 3
        /// The sender confirms that it has the dictionary.
        case have = 4
        /// The sender could not read a message because it lacks the dictionary. No dictionary is named.
        case lack = 5
    }

    var kind: Kind
    /// Included because a message's source address may differ from the sender's advertised address.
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

    /// Returns nil for a kind from a newer release.
    static func read(_ bytes: ArraySlice<UInt8>) throws(MalformedInput) -> DictionaryMessage? {
        var reader = ByteReader(bytes)
        guard let kind = Kind(rawValue: try reader.readByte()) else { return nil }
        let sender = try reader.readActor()
        let name = DictionaryName(fingerprint: try reader.readFingerprint(), epoch: try reader.readVarint())
        let content = try reader.readBytes()
        guard content.count <= CompressionLimits.dictionaryBytes else { throw MalformedInput("a dictionary of \(content.count) bytes") }
        return DictionaryMessage(kind: kind, sender: sender, name: name, content: content)
    }
}

/// Identifies and ranks a dictionary. All nodes adopt the highest-ranked trained one.
struct DictionaryName: Comparable {
    var fingerprint: Fingerprint
    /// One more than the epoch of the dictionary that it replaced. 0 means that an operator supplied it, and other nodes do not compress
    /// with it.
    var epoch: UInt64

    var isTrained: Bool { epoch > 0 }

    static func < (left: DictionaryName, right: DictionaryName) -> Bool {
        (left.epoch, left.fingerprint.high, left.fingerprint.low) < (right.epoch, right.fingerprint.high, right.fingerprint.low)
    }
}
