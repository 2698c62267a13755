import PatinaIO
import PatinaTrust

/// Implements `patina ca install`, which copies the roots and certificates in effect to the configured files.
///
/// No key changes and the agent prefers its own files, so an interruption between two files does no harm.
package struct CertificateInstallation {
    private let store: CertificateStore

    package init(_ configuration: AgentConfiguration) throws(CAError) { store = try CertificateStore.required(configuration) }

    /// Returns the files that changed, and a sentence for each that cannot hold its new content.
    package func run() throws -> (written: [String], skipped: [String]) {
        if Files.exists(store.folder) { _ = try Files.list(store.folder) }
        let certificates = try store.certificates(roots: store.readCA(for: store.caFile).roots)
        var chains = certificates.filter(\.isRenewed).map { (file: $0.configuredFile, certificate: $0) }
        for (_, tls) in store.listeners {
            if let shared = store.shared(with: tls, certificates) { chains.append((tls.server.certificate, shared)) }
        }
        let caFiles = [store.caFile] + store.listeners.compactMap(\.tls.ca).filter(Files.exists)
        var (written, skipped) = ([String](), [String]())
        func replaceCertificates(in file: String, by new: [DERCertificate]) throws {
            guard try DERCertificate.list(in: file) != new else { return }
            guard !KeyFile.isDER(file) || new.count == 1 else {
                return skipped.append("\(file) is DER, which holds only one certificate: configure a PEM file instead")
            }
            let others = KeyFile.parts(of: try CertificateFiles.read(file)).filter { !$0.isCertificate }.flatMap(\.bytes)
            try Files.renewSecret(file, with: KeyFile.isDER(file) ? new[0].der : new.flatMap(\.pem) + others)
            written.append(file)
        }
        for (file, certificate) in chains {
            guard let path = certificate.path, try DERCertificate.list(in: file).first != path.leaf else { continue }
            if caFiles.contains(where: { FileIdentity($0) == FileIdentity(file) }) {
                skipped.append("\(file) is also the CA file, so an intermediate CA in it would be trusted as a root")
            } else {
                try replaceCertificates(in: file, by: [path.leaf] + path.intermediates)
            }
        }
        // The agent's user can write the stored roots, so they must not reach an unrelated file, such as the system's list of CAs.
        let own = try DERCertificate.list(in: store.caFile)
        for file in caFiles.reversed() {
            let ca = try store.readCA(for: file)
            if ca.roots == ca.configured || ca.configured.contains(where: own.contains) {
                try replaceCertificates(in: file, by: ca.roots)
            } else {
                skipped.append("\(file) has no root in common with \(store.caFile)")
            }
        }
        return (written, skipped)
    }
}

extension CertificateStore {
    static func required(_ configuration: AgentConfiguration) throws(CAError) -> CertificateStore {
        guard let store = CertificateStore(configuration) else {
            throw CAError("this host has no CA (gossip.tls.ca_file): `patina init cluster` sets one up")
        }
        return store
    }
}
