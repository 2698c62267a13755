import PatinaCore

/// A DNS record type, identified by its IANA number.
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

/// A DNS response code (RCODE).
enum DNSCode: UInt8, Hashable, Sendable {
    case success = 0
    case malformed = 1
    case failure = 2
    case noSuchName = 3
    case notImplemented = 4
    case refused = 5
    /// An extended code of EDNS: the lower bits go in the header, and the upper bits in the OPT record.
    case badVersion = 16
}

/// A DNS resource record of class IN.
struct DNSRecord: Hashable, Sendable {
    enum Content: Hashable, Sendable {
        /// IPv4 or IPv6; the port is 0.
        case address(Address)
        case service(priority: UInt16, weight: UInt16, port: UInt16, target: DNSName)
        case alias(DNSName)
        case pointer(DNSName)
        case nameServer(DNSName)
        case authority(ZoneAuthority)
        /// Encoded as strings of at most 255 bytes, which clients concatenate.
        case text([UInt8])
    }

    /// The encoded size of a text, including the length bytes of its strings.
    private static func length(of text: [UInt8]) -> Int { text.count + max(1, (text.count + 254) / 255) }

    /// Nil for the question's name, in the client's spelling.
    var owner: DNSName?
    var ttl: UInt32
    var content: Content

    /// The encoded size without name compression.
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

    /// The encoded size with the best possible name compression.
    var leastLength: Int {
        switch content {
        case .address(let address): address.ipv4 == nil ? 28 : 16
        // SRV targets are never compressed.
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

/// The contents of a zone's SOA record.
struct ZoneAuthority: Hashable, Sendable {
    var server: DNSName
    var mailbox: DNSName
    var serial: UInt32
    var times: DNSSettings.ZoneTimes
}

/// The records of a DNS response, before they are cut to the size that the client accepts.
struct DNSAnswer: Sendable {
    var code = DNSCode.success
    var isAuthoritative = true
    var answers: [DNSRecord] = []
    var authority: [DNSRecord] = []
    /// The additional records for each answer. If there are more groups than answers, they belong to the response as a whole.
    var additional: [[DNSRecord]] = []
    /// The answers are unordered, and shuffled for each response.
    var isShuffled = false
    /// Some SRV records have targets that still need to be resolved.
    var leadsToNames = false
    /// The order depends on the client's address, so a resolver must not give the answer to other networks.
    var isForClient = false
    /// The total number of answers, if `answers` is only a sample.
    var total: Int?
}
