/// One node's statement about a member's state: the update that SWIM gossips, and the entry of a transmitted member list.
struct MemberClaim: Hashable, Sendable {
    var record: MemberRecord
    var incarnation: UInt64
    var state: Member.State
    /// For a suspect, the marks of the members whose own probes of it failed.
    var marks: SuspicionMarks
    /// The member's attributes as received, not yet validated; empty if the claim omits them.
    var attributes: ArraySlice<UInt8>

    /// The highest generation and incarnation that a claim may have. It leaves headroom, so that a member can still refute a claim with an
    /// absurdly high number.
    static let counterLimit: UInt64 = 1 << 62

    init(
        record: MemberRecord, incarnation: UInt64, state: Member.State, marks: SuspicionMarks = [], attributes: ArraySlice<UInt8> = []
    ) {
        self.record = record
        self.incarnation = incarnation
        self.state = state
        self.marks = marks
        self.attributes = attributes
    }

    var precedence: Member.Precedence {
        Member.Precedence(generation: record.generation, incarnation: incarnation, state: state)
    }

    /// A short hash that identifies an accuser. Two members with the same mark count as one, which only lengthens the suspicion.
    static func mark(of actor: ActorID) -> UInt32 { UInt32(truncatingIfNeeded: mixed(actor.high ^ actor.low.rotated(by: 32))) }
}

// MARK: - Wire

extension MemberClaim {
    /// The first byte of each item of a packet. Items of other kinds are skipped.
    static let itemKind: UInt8 = 1

    /// The claim's size in a packet, including its length prefix.
    var encodedSize: Int {
        let size = bodySize
        return varintSize(UInt64(size)) + size
    }

    private var bodySize: Int {
        2 + 16 + record.address.encodedSize + varintSize(record.generation) + varintSize(incarnation)
            + (state == .suspect ? 1 + 4 * marks.count : 0)
            + (attributes.isEmpty ? 0 : varintSize(UInt64(attributes.count)) + attributes.count)
    }

    func write(to writer: inout ByteWriter) {
        // At most 78 bytes without attributes. The claim is assembled on the stack, because a list holds thousands of them.
        writer.write(capacity: 96) { buffer in
            var position = 0
            func put(_ byte: UInt8) {
                buffer[position] = byte
                position += 1
            }
            func put<Word: FixedWidthInteger>(word: Word) {
                buffer.storeBytes(of: word, toByteOffset: position, as: Word.self)
                position += MemoryLayout<Word>.size
            }
            func put(varint value: UInt64) {
                var rest = value
                while rest >= 0x80 {
                    put(UInt8(truncatingIfNeeded: rest) | 0x80)
                    rest >>= 7
                }
                put(UInt8(truncatingIfNeeded: rest))
            }
            put(varint: UInt64(bodySize))
            put(MemberClaim.itemKind)
            put(state.rawValue)
            put(word: record.actor.high.bigEndian)
            put(word: record.actor.low.bigEndian)
            if let ipv4 = record.address.ipv4 {
                put(4)
                put(word: ipv4.bigEndian)
            } else {
                put(6)
                put(word: record.address.high.bigEndian)
                put(word: record.address.low.bigEndian)
            }
            put(word: record.address.port.bigEndian)
            put(varint: record.generation)
            put(varint: incarnation)
            if state == .suspect {
                put(varint: UInt64(marks.count))
                for mark in marks { put(word: mark.littleEndian) }
            }
            return position
        }
        if !attributes.isEmpty { writer.writeBytes(attributes) }
    }

    /// Reads all remaining items. Unknown item kinds, unknown states, and truncated or oversized attributes are counted in `skipped`.
    static func readAll(from reader: inout ByteReader, skipped: inout Int) throws(MalformedInput) -> [MemberClaim] {
        guard !reader.isAtEnd else { return [] }
        var claims: [MemberClaim] = []
        // A claim takes at least 28 bytes.
        claims.reserveCapacity(reader.remaining / 28)
        while !reader.isAtEnd {
            let rest = reader.rest
            let taken = rest.withUnsafeBytes { bytes in
                var offset = 0
                while let plain = plain(UnsafeRawBufferPointer(rebasing: bytes[offset...])) {
                    offset += plain.length
                    let end = rest.startIndex + offset
                    claims.append(
                        MemberClaim(
                            record: plain.record, incarnation: plain.incarnation, state: plain.state,
                            attributes: plain.attributes == 0 ? [] : rest[(end - plain.attributes)..<end]))
                }
                return offset
            }
            reader.skip(taken)
            guard !reader.isAtEnd else { break }
            if let claim = try read(from: &reader, skipped: &skipped) { claims.append(claim) } else { skipped += 1 }
        }
        return claims
    }

    /// Reads one item of any form. Returns nil if its kind or state is unknown to this release.
    static func read(from reader: inout ByteReader, skipped: inout Int) throws(MalformedInput) -> MemberClaim? {
        var item = try reader.readRecord()
        guard try item.readByte() == itemKind else { return nil }
        guard let state = Member.State(rawValue: try item.readByte()) else { return nil }
        let record = try readMember(from: &item)
        let incarnation = try readCounter(from: &item, of: "an incarnation")
        var marks = SuspicionMarks()
        if state == .suspect {
            let count = try item.readVarint()
            let kept = min(count, UInt64(SuspicionMarks.limit))
            for _ in 0..<kept { marks.append(try item.readUInt32()) }
            guard count - kept <= UInt64(item.remaining / 4) else { throw MalformedInput("truncated: \(count) marks announced") }
            item.skip(4 * Int(count - kept))
        }
        let attributes = readAttributes(from: &item, skipped: &skipped)
        return MemberClaim(record: record, incarnation: incarnation, state: state, marks: marks, attributes: attributes)
    }

    /// Reads the optional attributes at the end of a record. Truncated or oversized attributes are counted in `skipped` and treated as
    /// absent; the record stays valid.
    static func readAttributes(from reader: inout ByteReader, skipped: inout Int) -> ArraySlice<UInt8> {
        guard !reader.isAtEnd else { return [] }
        if let attributes = try? reader.readBytes(), attributes.count <= MemberAttributes.byteLimit { return attributes }
        skipped += 1
        return []
    }

    /// Reads the actor, address and generation, in this order.
    static func readMember(from reader: inout ByteReader) throws(MalformedInput) -> MemberRecord {
        let actor = try reader.readActor()
        let address = try readAddress(from: &reader)
        return MemberRecord(actor: actor, address: address, generation: try readCounter(from: &reader, of: "a generation"))
    }

    static func readAddress(from reader: inout ByteReader) throws(MalformedInput) -> Address {
        let address = try reader.readAddress()
        guard address.port != 0 else { throw MalformedInput("the address \(address) has the unusable port 0") }
        return address
    }

    static func readCounter(from reader: inout ByteReader, of what: StaticString) throws(MalformedInput) -> UInt64 {
        let value = try reader.readVarint()
        guard value <= counterLimit else { throw MalformedInput("\(what): \(value) is over the limit of \(counterLimit)") }
        return value
    }
}

extension Address {
    /// The number of bytes that `ByteWriter.write(_:)` writes for the address.
    var encodedSize: Int { ipv4 != nil ? 7 : 19 }
}

/// The size of `value` as a LEB128 varint.
func varintSize(_ value: UInt64) -> Int { max(1, (70 - value.leadingZeroBitCount) / 7) }

extension Member {
    /// Orders claims about one member by generation, then incarnation, then state. The greater claim wins.
    struct Precedence: Hashable, Comparable, Sendable {
        let generation: UInt64
        let incarnation: UInt64
        let state: State

        static func < (left: Precedence, right: Precedence) -> Bool {
            (left.generation, left.incarnation, left.state) < (right.generation, right.incarnation, right.state)
        }
    }

    var precedence: Precedence { Precedence(generation: record.generation, incarnation: incarnation, state: state) }
}
