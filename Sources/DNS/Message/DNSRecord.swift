import PatinaCore

/// Types of records, by their numbers.
struct DNSType: RawRepresentable, Hashable, Sendable {
    let rawValue: UInt16

    static let a = DNSType(rawValue: 1)
    static let ns = DNSType(rawValue: 2)
    static let cname = DNSType(rawValue: 5)
    static let soa = DNSType(rawValue: 6)
    static let ptr = DNSType(rawValue: 12)
    static let txt = DNSType(rawValue: 16)
    static let aaaa = DNSType(rawValue: 28)
    static let srv = DNSType(rawValue: 33)
    static let opt = DNSType(rawValue: 41)
    static let axfr = DNSType(rawValue: 252)
    static let any = DNSType(rawValue: 255)
}

/// What a message says how it went.
enum DNSCode: UInt8, Hashable, Sendable {
    case success = 0
    case malformed = 1
    case failure = 2
    case noSuchName = 3
    case notImplemented = 4
    case refused = 5
    /// Of EDNS. The header has room for the lower half; the upper one stands in the OPT record.
    case badVersion = 16
}

/// A record of an answer, always of class IN.
struct DNSRecord: Hashable, Sendable {
    enum Content: Hashable, Sendable {
        /// Of either family; the port is 0.
        case address(Address)
        case service(priority: UInt16, weight: UInt16, port: UInt16, target: DNSName)
        case alias(DNSName)
        case pointer(DNSName)
        case nameServer(DNSName)
        case authority(ZoneAuthority)
        /// Written as strings of at most 255 bytes, which their readers put together.
        case text([UInt8])
    }

    /// Bytes of a text, with those that say how long its strings are.
    private static func length(of text: [UInt8]) -> Int { text.count + max(1, (text.count + 254) / 255) }

    /// Nil: the name that was asked for, as it was spelled.
    var owner: DNSName?
    var ttl: UInt32
    var content: Content

    /// Bytes that it takes when nothing in it is shortened.
    func plainLength(_ question: DNSName) -> Int {
        let length =
            switch content {
            case .address(let address): address.ipv4 == nil ? 16 : 4
            case .service(_, _, _, let target): 6 + target.bytes.count
            case .alias(let name), .pointer(let name), .nameServer(let name): name.bytes.count
            case .authority(let zone): zone.server.bytes.count + zone.mailbox.bytes.count + 20
            case .text(let text): Self.length(of: text)
            }
        return (owner ?? question).bytes.count + 10 + length
    }

    /// Bytes that it takes at least, whatever of it is shortened.
    var leastLength: Int {
        switch content {
        case .address(let address): address.ipv4 == nil ? 28 : 16
        // Never shortened.
        case .service(_, _, _, let target): 18 + target.bytes.count
        case .alias, .pointer, .nameServer: 14
        case .authority: 36
        case .text(let text): 12 + Self.length(of: text)
        }
    }

    var type: DNSType {
        switch content {
        case .address(let address): address.ipv4 == nil ? .aaaa : .a
        case .service: .srv
        case .alias: .cname
        case .pointer: .ptr
        case .nameServer: .ns
        case .authority: .soa
        case .text: .txt
        }
    }
}

/// What the SOA record of a zone says.
struct ZoneAuthority: Hashable, Sendable {
    var server: DNSName
    var mailbox: DNSName
    var serial: UInt32
    var times: DNSSettings.ZoneTimes
}

/// What a question leads to, before it is cut to what its client can take.
struct DNSAnswer: Sendable {
    var code = DNSCode.success
    /// Ours to say.
    var isAuthoritative = true
    var answers: [DNSRecord] = []
    var authority: [DNSRecord] = []
    /// For each answer what a client needs next; or, where there are more than answers, for all together.
    var additional: [[DNSRecord]] = []
    /// The order of the answers says nothing, and is another one each time.
    var isShuffled = false
    /// Some service records have targets whose addresses are still to be found.
    var leadsToNames = false
    /// How many answers there are, where `answers` has some of them alone.
    var total: Int?
}
