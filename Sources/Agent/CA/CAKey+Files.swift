import PatinaIO
import PatinaProtocol
import PatinaRuntime
import PatinaTrust

extension CAKey {
    /// Finds a key in a PEM text that belongs to one of the certificates.
    static func find(in pem: [UInt8], for certificates: [DERCertificate]) -> CAKey? {
        for key in KeyFile.keys(in: pem, isDER: false) {
            let id = Certificates.publicKey(of: key).flatMap { PublicKeyID(publicKey: $0) }
            guard let certificate = certificates.filter({ $0.isCA && $0.key == id }).max(by: { $0.end < $1.end }) else { continue }
            return CAKey(certificate: certificate, key: key)
        }
        return nil
    }

    /// As `find`, for a file. It throws if the file has no usable key at all, which is a mistake and not an outdated key.
    static func read(_ file: String, for certificates: [DERCertificate]) throws(CertificateError) -> CAKey? {
        let content = try CertificateFiles.read(file)
        guard KeyFile.keys(in: content, isDER: false).contains(where: { Certificates.publicKey(of: $0) != nil }) else {
            throw .malformed(path: file, reason: "it is not an unencrypted private key in PEM form")
        }
        return find(in: content, for: certificates)
    }
}
