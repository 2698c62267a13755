import CLinux
import Glibc
import PatinaIO
import PatinaRuntime

/// Puts a new certificate and key into the files of one or more pairs, in any layout that the agent reads: two files or one, symbolic or
/// hard links, PEM or DER, with or without a chain.
///
/// The files hold a matching pair after every step (see `KeyFile`), so a crash loses nothing. A failure undoes the steps.
struct KeyPairReplacement {
    /// A directory entry, after symbolic links are resolved.
    private struct Entry {
        let target: String
        /// The paths that lead to it. Messages use the first.
        var paths: [String]
        var roles: KeyPairContent.Roles
        /// Equal for hard links.
        let file: FileIdentity
        /// Nil if the file does not exist.
        let old: [UInt8]?
        var new: [UInt8] = []

        var isDER: Bool { KeyFile.isDER(paths[0]) }
        var holdsSecret: Bool { roles.contains(.key) || KeyFile.parts(of: new).contains(where: \.isKey) }
    }

    private var entries: [Entry]
    private let content: KeyPairContent

    /// The new certificate and the issuers that follow it in its file, as PEM.
    var chain: [[UInt8]] { content.chain }

    /// Reads the files and checks that each pair would load. Nothing is written yet.
    ///
    /// - Parameters:
    ///   - issuers: intermediate CA certificates, as PEM, in addition to those that the files have.
    ///   - trustFile: the file of the CA certificates. They and their keys are kept if they share a file with a pair.
    init(
        _ issued: Certificates.Issued, for pairs: [AgentConfiguration.KeyPair], issuers: [[UInt8]] = [], trustFile: String?
    ) throws(CertificateError) {
        var entries: [Entry] = []
        var issuers = issuers
        for pair in pairs {
            try Self.add(pair.key, as: .key, to: &entries)
            try Self.add(pair.certificate, as: .certificate, to: &entries)
            if Files.exists(pair.certificate) { issuers += try CertificateFiles.certificates(in: pair.certificate) }
        }
        let trust = trustFile.map { FileIdentity($0) }
        let trusted = try trustFile.map { (path) throws(CertificateError) in try CertificateFiles.certificates(in: path) } ?? []
        // A DER file holds only one certificate, and an issuer that is added to the trust file would become trusted.
        if entries.contains(where: { $0.roles.contains(.certificate) && ($0.isDER || $0.file == trust) }) { issuers = [] }
        do throws(X509Error) {
            content = try KeyPairContent(issued, issuers: issuers, caCertificates: trusted.compactMap { try? X509Certificate(pem: $0) })
        } catch {
            throw .malformed(path: "the new certificate", reason: "\(error)")
        }
        for (place, entry) in entries.enumerated() {
            let roles = entries.filter { $0.file == entry.file }.reduce(entry.file == trust ? .trust : []) {
                (all: KeyPairContent.Roles, link) in all.union(link.roles)
            }
            entries[place].new = content.replacing(entry.old ?? [], roles: roles, isDER: entry.isDER)
        }
        self.entries = entries
        for pair in pairs { try check(.serverTLS(certificate: pair.certificate, key: pair.key, ca: nil), naming: pair.certificate) }
    }

    private static func add(_ path: String, as role: KeyPairContent.Roles, to entries: inout [Entry]) throws(CertificateError) {
        let target: String
        do throws(SystemError) { target = try Files.target(of: path) } catch {
            throw .unwritable(path: path, reason: error.code == ENOTSUP ? "it is not a regular file" : error.reason)
        }
        if let known = entries.firstIndex(where: { $0.target == target }) {
            entries[known].paths.append(path)
            entries[known].roles.insert(role)
        } else {
            let old = Files.exists(target) ? try CertificateFiles.read(path) : nil
            entries.append(Entry(target: target, paths: [path], roles: role, file: FileIdentity(target), old: old))
        }
    }

    // MARK: Checking

    /// The future content of the files, by the paths that were given.
    var files: [String: [UInt8]] {
        Dictionary(entries.flatMap { entry in entry.paths.map { ($0, entry.new) } }) { first, _ in first }
    }

    /// Loads the future content with the code that an agent runs at its start.
    func check(_ security: QUICSecurity, naming path: String) throws(CertificateError) {
        do throws(QUICError) { try security.check(replacing: files) } catch { throw Self.refusal(path, because: error) }
    }

    static func refusal(_ path: String, because error: some Error) -> CertificateError {
        .unwritable(path: path, reason: "the agent could not load the result, so nothing was changed: \(error)")
    }

    // MARK: Writing

    /// Existing files keep their mode and owner.
    ///
    /// - Parameters:
    ///   - keyMode: for a key file that does not exist yet.
    ///   - protectsKeys: a key file that all users may access gets the mode 0600 first.
    func write(keyMode: mode_t = 0o600, protectsKeys: Bool = false) throws(CertificateError) {
        var present = entries.map(\.old)
        var undo: [() throws -> Void] = []
        for (place, bytes) in steps {
            let entry = entries[place]
            do throws(SystemError) {
                var status = stat()
                if protectsKeys, entry.holdsSecret, stat(entry.target, &status) == 0, status.st_mode & S_IRWXO != 0 {
                    guard chmod(entry.target, 0o600) == 0 else { throw SystemError("chmod") }
                    undo.append { [mode = status.st_mode & 0o7777] in chmod(entry.target, mode) }
                }
                let link = entries.indices.first { $0 != place && entries[$0].file == entry.file && present[$0] == bytes }
                // If the hard link cannot be restored, a copy serves as well.
                let isLinked = link.flatMap { try? Files.relink(entry.target, to: entries[$0].target) } != nil
                if !isLinked, present[place] != bytes {
                    try Files.renewSecret(entry.target, with: bytes, newMode: entry.holdsSecret ? keyMode : 0o644)
                }
            } catch {
                // In reverse order the files pass through the same states, so it is safe to stop at any of them.
                for step in undo.reversed() { guard (try? step()) != nil else { break } }
                throw .unwritable(path: entry.paths[0], reason: error.reason)
            }
            undo.append { [before = present[place]] in
                if let before { try Files.renewSecret(entry.target, with: before) } else { try Files.remove(entry.target) }
            }
            present[place] = bytes
        }
    }

    /// Adds the new key, replaces the certificate, and removes the old key.
    private var steps: [(place: Int, bytes: [UInt8])] {
        guard entries.count > 1 else { return [(0, entries[0].new)] }
        let keys = entries.enumerated().filter { $1.roles.contains(.key) }
        var steps: [(place: Int, bytes: [UInt8])] = []
        for (place, entry) in keys { steps.append((place, content.addingKey(to: entry.old ?? [], isDER: entry.isDER))) }
        for (place, entry) in entries.enumerated() where entry.roles.contains(.certificate) {
            // Another certificate file may still need the old key from this one.
            let oldKeys = entry.roles.contains(.key) ? KeyFile.keys(in: entry.old ?? [], isDER: false) : []
            steps.append((place, entry.new + oldKeys.flatMap { $0 }))
        }
        for (place, entry) in keys { steps.append((place, entry.new)) }
        return steps
    }

    /// Runs `body` while no other command replaces a pair whose key is in the same directory.
    static func exclusively<Result, Failure>(key: String, _ body: () throws(Failure) -> Result) throws(Failure) -> Result {
        let lock = open(Files.parent(of: (try? Files.target(of: key)) ?? key) ?? "/", O_RDONLY | O_DIRECTORY | O_CLOEXEC)
        // A directory that may be entered but not listed cannot be locked.
        guard lock >= 0 else { return try body() }
        defer { close(lock) }
        while flock(lock, LOCK_EX) != 0, errno == EINTR {}
        return try body()
    }
}

/// The identity of a file. It is equal for all paths that lead to the same file, through symbolic or hard links.
enum FileIdentity: Hashable {
    case existing(device: dev_t, inode: ino_t)
    case missing(path: String)

    init(_ path: String) {
        var status = stat()
        self = stat(path, &status) == 0 ? .existing(device: status.st_dev, inode: status.st_ino) : .missing(path: path)
    }
}
