import Glibc
import PatinaIO

/// A certificate and its private key, both as PEM, and where they go.
struct CertificateFiles {
    var certificatePath: String
    var keyPath: String

    /// Throws when one of the files is there and may not be replaced, before anything is written.
    func demandAbsence(unless replacing: Bool) throws(CertificateError) {
        guard !replacing else { return }
        for path in [certificatePath, keyPath] where Files.exists(path) { throw .exists(path: path) }
    }

    /// The key first, so that there is never a certificate without one. Nobody but the owner may read the key.
    func write(certificate: [UInt8], key: [UInt8], replacing: Bool) throws(CertificateError) {
        try CertificateFiles.write(key, to: keyPath, mode: 0o600, replacing: replacing)
        do throws(CertificateError) {
            try CertificateFiles.write(certificate, to: certificatePath, mode: 0o644, replacing: replacing)
        } catch {
            if !replacing { unlink(keyPath) }
            throw error
        }
    }

    /// Writes both as any other files are written: those that exist keep their owner and their rights.
    func overwrite(certificate: [UInt8], key: [UInt8]) throws(CertificateError) {
        for (bytes, path) in [(key, keyPath), (certificate, certificatePath)] {
            do throws(SystemError) { try Files.write(bytes, to: path) } catch { throw .unwritable(path: path, reason: error.reason) }
        }
    }

    func makeFolder() throws(CertificateError) {
        guard let folder = Files.parent(of: certificatePath) else { return }
        do throws(SystemError) { try Files.makeDirectory(folder) } catch { throw .unwritable(path: folder, reason: error.reason) }
    }

    /// Certificates and keys have a few kilobytes; more than this is something else.
    private static let byteLimit = 1 << 20

    static func read(_ path: String) throws(CertificateError) -> [UInt8] {
        do throws(SystemError) {
            return try Files.read(path, limit: byteLimit)
        } catch {
            throw .unreadable(path: path, reason: error.reason)
        }
    }

    /// Writes a new file, or a file beside the old one which then takes its place.
    private static func write(_ bytes: [UInt8], to path: String, mode: mode_t, replacing: Bool) throws(CertificateError) {
        let target = replacing ? "\(path).new" : path
        if replacing { unlink(target) }
        let descriptor = open(target, O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, mode)
        guard descriptor >= 0 else {
            if errno == EEXIST { throw .exists(path: path) }
            throw .unwritable(path: path, reason: lastError())
        }
        var written = 0
        while written < bytes.count {
            let count = bytes[written...].withUnsafeBytes { Glibc.write(descriptor, $0.baseAddress, $0.count) }
            if count < 0, errno == EINTR { continue }
            guard count > 0 else {
                let reason = lastError()
                close(descriptor)
                unlink(target)
                throw .unwritable(path: path, reason: reason)
            }
            written += count
        }
        guard fsync(descriptor) == 0, close(descriptor) == 0, !replacing || rename(target, path) == 0 else {
            let reason = lastError()
            unlink(target)
            throw .unwritable(path: path, reason: reason)
        }
    }

    private static func lastError() -> String { String(cString: strerror(errno)) }
}
