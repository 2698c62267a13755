import PatinaProtocol

/// What the certificate of an enrollment client proves.
package enum ClientStanding: Hashable, Sendable {
    /// It presented no certificate, or this host does not use mutual TLS.
    case anonymous
    case member
    /// A member certificate that is not revoked, and is valid except for the dates of its chain.
    case expired
    case revoked
    case rejected(String)
}

/// The response to an enrollment request, and what the handshake showed of the server.
package struct PeerResponse: Sendable {
    let bytes: [UInt8]
    let key: PublicKeyID
    /// The keys of the CAs that the server presented.
    let issuers: [PublicKeyID]
    /// Why the server's chain is not valid now under these roots; nil if it is. Ignores revocations.
    let rejection: @Sendable (_ roots: [DERCertificate]) -> String?

    package init(bytes: [UInt8], key: PublicKeyID, issuers: [PublicKeyID], rejection: @escaping @Sendable ([DERCertificate]) -> String?) {
        (self.bytes, self.key, self.issuers, self.rejection) = (bytes, key, issuers, rejection)
    }
}
