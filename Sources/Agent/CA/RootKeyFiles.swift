import CLinux
import Glibc
import PatinaIO
import PatinaTrust

/// The root key's file and those next to it, as `patina ca rotate` uses them.
struct RootKeyFiles: RootKeyStorage {
    let configuration: AgentConfiguration
    let keyFile: String

    var pendingFile: String { keyFile + ".new" }

    func lock() throws -> () -> Void {
        let store = try CertificateStore.required(configuration)
        guard !([store.caFile] + store.pairs.flatMap { [$0.files.certificate, $0.files.key] }).contains(where: isKeyFile) else {
            throw CAError("the agent uses \(keyFile) too: move the root key to a file of its own, and name that with --ca-key")
        }
        let lock = open(keyFile + ".lock", O_RDONLY | O_CREAT | O_CLOEXEC, 0o600)
        guard lock >= 0 else {
            throw CAError("cannot write next to \(keyFile): \(SystemError("open").reason); run this as root, or pass --ca-key")
        }
        // The previous holder may have unlinked the file between `open` and `flock`.
        var status = stat()
        guard flock(lock, LOCK_EX | LOCK_NB) == 0, fstat(lock, &status) == 0, status.st_nlink > 0 else {
            close(lock)
            throw CAError("another `patina ca rotate` is running on this host")
        }
        return {
            unlink(keyFile + ".lock")
            close(lock)
        }
    }

    private func isKeyFile(_ path: String) -> Bool { FileIdentity(path) == FileIdentity(keyFile) }

    func readKey(for roots: [DERCertificate]) throws -> CAKey? { Files.exists(keyFile) ? try CAKey.read(keyFile, for: roots) : nil }

    func readPending() throws -> CAKey? {
        guard Files.exists(pendingFile) else { return nil }
        let content = try CertificateFiles.read(pendingFile)
        guard let found = CAKey.find(in: content, for: DERCertificate.list(pem: content)), found.certificate.generation > 0 else {
            throw CAError("\(pendingFile) is not from a rotation: move it away")
        }
        return found
    }

    func savePending(_ root: CAKey) throws { try Files.renewSecret(pendingFile, with: root.key + root.certificate.pem) }
    func removePending() throws { try Files.remove(pendingFile) }

    /// The old key is kept under another name.
    func install(_ root: CAKey, warn: (String) -> Void) throws -> [String] {
        var written: [String] = []
        if Files.exists(keyFile) {
            let old = try CertificateFiles.read(keyFile)
            if old != root.key {
                written.append("\(keyFile).before-\(root.certificate.key.short)")
                try Files.renewSecret(written[0], with: old)
            }
        }
        try Files.renewSecret(keyFile, with: root.key)
        written.append(keyFile)
        do { written += try CertificateInstallation(configuration).run().written } catch {
            warn("\(error); run `patina ca install` to update the configured files")
        }
        return written
    }
}

extension CARotation {
    package init(_ client: CAClient, _ configuration: AgentConfiguration, keyFile: String) {
        self.init(client, files: RootKeyFiles(configuration: configuration, keyFile: keyFile))
    }
}
