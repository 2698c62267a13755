import PatinaCore

/// Encodes one DNS message, with name compression (RFC 1035, section 4.1.4).
struct DNSWriter {
    private(set) var bytes: [UInt8] = []
    /// The offsets of labels that later names can point to.
    private var starts: [Int] = []
    /// The largest offset that a pointer can hold.
    private static let farthest = 0x3FFF
    /// The maximum number of remembered offsets. Searching more would cost more time than the saved bytes are worth.
    private static let startLimit = 256
    private let shortens: Bool

    /// - Parameter shortens: if false, names are written in full, and pointers only on request.
    init(shortens: Bool = true, capacity: Int = 512) {
        self.shortens = shortens
        bytes.reserveCapacity(capacity)
    }

    mutating func header(id: UInt16, flags: UInt16, questions: Int, answers: Int, authority: Int, additional: Int) {
        number(id)
        number(flags)
        for count in [questions, answers, authority, additional] { number(UInt16(clamping: count)) }
    }

    mutating func question(_ name: DNSName, _ type: UInt16, _ recordClass: UInt16) {
        self.name(name)
        number(type)
        number(recordClass)
    }

    mutating func record(_ record: DNSRecord, question: DNSName) {
        name(record.owner ?? question)
        body(of: record)
    }

    /// Writes everything of a record after its owner name.
    mutating func body(of record: DNSRecord) {
        number(record.type.rawValue)
        number(1 as UInt16)
        number(UInt32(record.ttl))
        let place = bytes.count
        number(0 as UInt16)
        content(record.content)
        let length = bytes.count - place - 2
        bytes[place] = UInt8(truncatingIfNeeded: length >> 8)
        bytes[place + 1] = UInt8(truncatingIfNeeded: length)
    }

    /// Writes a compression pointer to an offset in the message.
    mutating func pointer(to place: Int) { number(0xC000 | UInt16(place)) }

    /// Appends pre-encoded bytes.
    mutating func copy(_ part: ArraySlice<UInt8>) { bytes += part }

    /// Finishes the message by filling in the header's count of additional records.
    ///
    /// - Parameters:
    ///   - count: the number of additional records written.
    ///   - edns: the client's EDNS options. A query with an OPT record must get one in the response (RFC 6891, section 6.1.1).
    mutating func end(additional count: Int, _ edns: DNSQuery.Extension?, _ code: DNSCode = .success) {
        let all = UInt16(clamping: count + (edns == nil ? 0 : 1))
        (bytes[10], bytes[11]) = (UInt8(all >> 8), UInt8(truncatingIfNeeded: all))
        if let edns { self.edns(edns, code) }
    }

    /// The size of the OPT record.
    static func length(of edns: DNSQuery.Extension) -> Int { 11 + (edns.subnet.map { $0.count + 4 } ?? 0) }

    /// Writes the OPT record. It echoes the client's size and subnet, with scope 0 if the answer is the same for all networks.
    mutating func edns(_ edns: DNSQuery.Extension, _ code: DNSCode = .success) {
        bytes.append(0)
        number(DNSType.opt.rawValue)
        number(edns.size)
        // The extended response code, EDNS version 0, and no flags.
        for byte in [code.rawValue >> 4, 0, 0, 0] { bytes.append(byte) }
        guard var subnet = edns.subnet else { return number(0 as UInt16) }
        subnet[3] = edns.isScoped ? subnet[2] : 0
        number(UInt16(subnet.count + 4))
        number(8 as UInt16)
        number(UInt16(subnet.count))
        bytes += subnet
    }

    private mutating func content(_ content: DNSRecord.Content) {
        switch content {
        case .address(let address):
            if let ipv4 = address.ipv4 { return number(ipv4) }
            for half in [address.high, address.low] {
                number(UInt32(half >> 32))
                number(UInt32(truncatingIfNeeded: half))
            }
        case .service(let priority, let weight, let port, let target):
            for value in [priority, weight, port] { number(value) }
            // An SRV target is never compressed (RFC 2782), but later names may point to it.
            name(target, mayPoint: false)
        case .alias(let name), .pointer(let name), .nameServer(let name): self.name(name)
        case .authority(let zone):
            name(zone.server)
            name(zone.mailbox)
            for value in [zone.serial, zone.times.refresh, zone.times.retry, zone.times.expire, zone.times.minimum] { number(value) }
        case .text(let text):
            // At least one string, each of at most 255 bytes.
            var rest = text[...]
            repeat {
                bytes.append(UInt8(min(rest.count, 255)))
                bytes += rest.prefix(255)
                rest = rest.dropFirst(255)
            } while !rest.isEmpty
        }
    }

    private mutating func number(_ value: UInt16) {
        bytes.append(UInt8(value >> 8))
        bytes.append(UInt8(truncatingIfNeeded: value))
    }

    private mutating func number(_ value: UInt32) {
        number(UInt16(value >> 16))
        number(UInt16(truncatingIfNeeded: value))
    }

    mutating func name(_ name: DNSName, mayPoint: Bool = true) {
        guard shortens else {
            bytes += name.bytes
            return
        }
        let label = name.bytes
        var position = 0
        // Register the labels only once the name is complete. Otherwise a repeated label would be compared with bytes not yet written.
        var own: [Int] = []
        defer { starts += own }
        while label[position] > 0 {
            if let place = starts.first(where: { stands(label, from: position, at: $0) }) {
                if mayPoint { return number(0xC000 | UInt16(place)) }
            } else if bytes.count <= Self.farthest, starts.count + own.count < Self.startLimit {
                own.append(bytes.count)
            }
            let end = position + 1 + Int(label[position])
            bytes += label[position..<end]
            position = end
        }
        bytes.append(0)
    }

    /// Whether the rest of a name is byte for byte the name at an offset in the message.
    private func stands(_ name: [UInt8], from start: Int, at place: Int) -> Bool {
        var (position, place) = (start, place)
        while true {
            while bytes[place] >= 0xC0 { place = Int(bytes[place] & 0x3F) << 8 | Int(bytes[place + 1]) }
            let length = Int(bytes[place])
            guard name[position] == bytes[place] else { return false }
            if length == 0 { return true }
            for offset in 1...length where name[position + offset] != bytes[place + offset] { return false }
            position += length + 1
            place += length + 1
        }
    }
}
