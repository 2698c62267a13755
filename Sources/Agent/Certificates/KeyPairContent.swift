import PatinaIO

/// Computes a file's content after its certificate or key is replaced. Everything else in a PEM file is preserved.
struct KeyPairContent {
    /// What a file is used for. One file can have several roles.
    struct Roles: OptionSet {
        let rawValue: UInt8

        static let certificate = Roles(rawValue: 1)
        static let key = Roles(rawValue: 2)
        /// The file of the trusted CA certificates.
        static let trust = Roles(rawValue: 4)
    }

    /// The new certificate followed by its issuers, as PEM.
    let chain: [[UInt8]]
    private let key: [UInt8]
    private let der: Certificates.Issued
    private let isCA: Bool
    private let caCertificates: [X509Certificate]

    /// - Parameters:
    ///   - issuers: the certificates from which the chain is built, as PEM.
    ///   - caCertificates: CAs whose private keys are never removed from a file.
    init(_ issued: Certificates.Issued, issuers: [[UInt8]], caCertificates: [X509Certificate]) throws(X509Error) {
        var last = try X509Certificate(pem: issued.certificate)
        (key, isCA, self.caCertificates) = (issued.key, last.isCA, caCertificates)
        der = Certificates.Issued(certificate: try derBytes(of: issued.certificate), key: try derBytes(of: issued.key))
        var chain = [issued.certificate]
        var unused = issuers.compactMap { pem in (try? X509Certificate(pem: pem)).map { (pem: pem, certificate: $0) } }
        while !last.isSelfIssued, let place = unused.firstIndex(where: { last.isSigned(byOneOf: [$0.certificate]) }) {
            let issuer = unused.remove(at: place)
            chain.append(issuer.pem)
            // A copy of it would count as its own issuer.
            unused.removeAll { $0.certificate.isSame(as: issuer.certificate) }
            last = issuer.certificate
        }
        self.chain = chain
    }

    /// The final content of a file.
    func replacing(_ old: [UInt8], roles: Roles, isDER: Bool) -> [UInt8] {
        if isDER { return roles.contains(.key) ? der.key : der.certificate }
        var parts = KeyFile.parts(of: old)
        if parts.allSatisfy({ $0.label == nil }) { parts = [] }
        var texts = parts.map(\.bytes)
        func replace(_ places: [Int], with new: [UInt8]) {
            for place in places { texts[place] = [] }
            if let first = places.first { texts[first] = new } else { texts.append(new) }
        }

        // A file that bundles the pair stays a bundle, even if the configuration reads only one half from it.
        let certificates = parts.indices.filter { parts[$0].isCertificate }
        let startsWithOwn = certificates.first.flatMap { try? X509Certificate(pem: parts[$0].bytes) }?.isCA == isCA
        if !roles.contains(.trust) {
            if roles.contains(.certificate) || startsWithOwn { replace(certificates, with: chain.flatMap { $0 }) }
        } else if roles.contains(.certificate), let first = certificates.first {
            texts[first] = chain[0] + (startsWithOwn ? [] : texts[first])
        }
        let keys = parts.indices.filter { parts[$0].isKey && !isCAKey(parts[$0].bytes) }
        if roles.contains(.key) || !keys.isEmpty {
            // OpenSSL writes the curve of a key into a block before it.
            replace(keys + parts.indices.filter { parts[$0].label == "EC PARAMETERS" }, with: key)
        }
        return texts.flatMap { $0 }
    }

    /// The content of a key file that matches both the old and the new certificate. The old key stays first.
    func addingKey(to old: [UInt8], isDER: Bool) -> [UInt8] {
        isDER ? KeyFile.keys(in: old, isDER: true).flatMap { $0 } + der.key : KeyFile.parts(of: old).flatMap(\.bytes) + key
    }

    private func isCAKey(_ key: [UInt8]) -> Bool {
        guard let key = try? X509Key(pem: key) else { return false }
        return caCertificates.contains { $0.isCA && key.belongs(to: $0) }
    }
}
