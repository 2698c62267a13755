import PatinaIO

/// Loads a CA's certificate and key for signing, and checks that a key belongs to its certificate.
extension Certificates {
    /// The reason in `CertificateError.malformed` when a file has no key.
    package static let noKeyReason = "it is not a private key in PEM form"

    /// A CA certificate with its private key.
    struct Signer {
        let certificate: X509Certificate
        let key: X509Key
        /// The path of the certificate, for error messages.
        let file: String
        /// All certificates of that file, each as PEM.
        let trusted: [[UInt8]]

        /// - Parameter dialect: decides which file is reported if both are invalid. Corrosion checks the key first.
        init(_ files: AgentConfiguration.KeyPair, dialect: Dialect = .patina) throws(CertificateError) {
            let certificates = try CertificateFiles.certificates(in: files.certificate).flatMap { $0 }
            let texts = Issued(certificate: certificates, key: try CertificateFiles.read(files.key))
            try self.init(texts, of: files, dialect: dialect)
        }

        /// If the file has several certificates, as during a CA rotation, the one that matches the key is used.
        ///
        /// - Parameter files: the paths for error messages.
        init(_ texts: Issued, of files: AgentConfiguration.KeyPair, dialect: Dialect = .patina) throws(CertificateError) {
            let blocks = [texts.certificate] + pemBlocks("CERTIFICATE", in: String(decoding: texts.certificate, as: UTF8.self))
            let certificates = blocks.compactMap { try? X509Certificate(pem: $0) }
            let own = KeyFile.key(in: texts.key, isDER: false) { pem in
                guard let key = try? X509Key(pem: pem) else { return false }
                return certificates.contains { $0.isCA && key.belongs(to: $0) }
            }
            let key = try? X509Key(pem: own)
            if certificates.isEmpty, key != nil || dialect == .patina {
                throw .malformed(path: files.certificate, reason: "it is not a certificate in PEM form")
            }
            guard let key else { throw .malformed(path: files.key, reason: noKeyReason) }
            // A CA may have been reissued with the same key and a later expiry.
            let matching = certificates.filter(key.belongs(to:))
            guard let certificate = matching.filter(\.isCA).max(by: { $0.expiration < $1.expiration }) ?? matching.first else {
                throw .mismatch(certificate: files.certificate, key: files.key)
            }
            guard certificate.isCA else { throw .malformed(path: files.certificate, reason: "it is not a CA certificate") }
            (self.certificate, self.key, file) = (certificate, key, files.certificate)
            trusted = certificates.compactMap { try? $0.pem() }
        }
    }
}

extension X509Key {
    func belongs(to certificate: X509Certificate) -> Bool {
        guard let identifier = try? identifier() else { return false }
        return identifier == (try? certificate.identifier())
    }
}
