import PatinaProtocol

/// What an endpoint has learned from verifying its peers, and the verifications that are due.
struct PeerTrust {
    /// The number of connections whose signatures are verified or made in one iteration of the loop.
    static let reviewBatch = 8
    /// The number of addresses whose certificates are remembered. Beyond it, those without a connection are forgotten.
    static let addressLimit = 65_536
    /// The number of peers whose report that this host is revoked is remembered, and for how long.
    static let reportLimit = 16
    static let reportLifetime = Duration.seconds(600)

    /// The connections that wait for their review.
    var waiting = Queue<QUICConnection>()
    var isReviewScheduled = false
    /// No connection needs a review until this second since 1970 has passed, unless the credentials or revocations change.
    var quietThrough = Int64.max
    /// Called when an authenticated peer with this key accepts this host's certificate, or refuses it as revoked.
    var peerAnswered: ((Address, PublicKeyID, _ isRefusal: Bool) -> Void)?
    private var presented: [Address: (server: PeerCertificate?, client: PeerCertificate?)] = [:]
    private var reports: [Address: Instant] = [:]

    /// The latest verified certificates from an address, as a server and as a client. They outlast the connection.
    func certificates(at address: Address) -> [PeerCertificate] {
        guard let (server, client) = presented[address] else { return [] }
        return [server, client == server ? nil : client].compactMap(\.self)
    }

    var certificates: [Address: [PeerCertificate]] {
        Dictionary(uniqueKeysWithValues: presented.keys.map { ($0, certificates(at: $0)) })
    }

    mutating func record(_ certificate: PeerCertificate, at address: Address, as role: QUICConnection.Role, keeping: (Address) -> Bool) {
        if presented.count >= Self.addressLimit { presented = presented.filter { keeping($0.key) } }
        var entry = presented[address] ?? (nil, nil)
        // A renewal replaces the certificate in both roles, although only one of them may have a connection.
        if role == .server || entry.server?.key == certificate.key { entry.server = certificate }
        if role == .client || entry.client?.key == certificate.key { entry.client = certificate }
        presented[address] = entry
    }

    /// The authenticated peers that have recently refused this host as revoked, and have not accepted it since.
    var revokedBy: [Address] { reports.filter { Instant.now - $0.value < Self.reportLifetime }.keys.sorted() }

    mutating func revoked(by address: Address, now: Instant) {
        reports[address] = now
        if reports.count > Self.reportLimit, let oldest = reports.min(by: { $0.value < $1.value }) { reports[oldest.key] = nil }
    }

    mutating func accepted(by address: Address) { reports[address] = nil }
}
