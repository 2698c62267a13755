import CLinux
import Glibc
import PatinaIO
import PatinaJSON
import PatinaProtocol

/// Implements `patina ca rotate`. Every step can be repeated, and the only state is a file with the new root, so a second run resumes.
package struct CARotation: Sendable {
    private static let pollInterval = Duration.milliseconds(500)
    private static let namedHostLimit = 10

    private let client: CAClient
    private let configuration: AgentConfiguration
    /// Where the old root key may be, and where the new one goes.
    private let keyFile: String
    /// Start although a rotation from another host is unfinished.
    package var isForced = false
    /// Stop when all hosts trust the new root.
    package var onlyPrepares = false
    /// Do not let the hosts that miss the rotation renew their certificates afterwards.
    package var locksOutAbsent = false
    /// How long one step may wait for hosts.
    package var timeout = Duration.seconds(600)
    /// Receives lines of progress.
    package var report: @Sendable (String) -> Void = { _ in }

    /// Has the new root's key and certificate until the rotation is complete.
    private var pendingFile: String { keyFile + ".new" }

    package init(_ client: CAClient, _ configuration: AgentConfiguration, keyFile: String) {
        (self.client, self.configuration, self.keyFile) = (client, configuration, keyFile)
    }

    package func run() async throws -> JSONValue {
        let status = try await CARequest.check.send(to: client.admin)
        let lock = try takeLock()
        defer {
            unlink(keyFile + ".lock")
            close(lock)
        }
        reportAbsentHosts(status)
        let root = try await begin(try await CARequest.status.send(to: client.admin))
        let id = root.certificate.key
        if status["completed"]?.keyID != id {
            report("1/4 distributing the new root \(id.short)")
            if try await wait(for: .trust, root) {
                report("warning: a listener uses the cluster's CA. Its clients need the new root (see --prepare and `patina ca install`)")
            }
            if onlyPrepares { return result(root, isComplete: false, written: []) }
            report("2/4 issuing new intermediate CAs to the signers")
            try await wait("the signers", root) { try await reissueSigners(root) }
            report("3/4 renewing the certificates of all hosts")
            try await wait(for: .renew, root)
            try await exemptAdmittedKeys(root)
        } else if locksOutAbsent {
            try await exemptAdmittedKeys(root)
        }
        report("4/4 retiring the old root")
        let latest = try await CARequest.status.send(to: client.admin)
        let managed = Self.managedRoots(latest)
        // The roots that are retired already are listed too, in case an earlier run stopped before it had told the other hosts.
        let retired = (latest["retired"]?.array ?? []).suffix(ClusterCA.Limits.roots).compactMap(\.keyID)
        try await client.publish(CAStatement(.completion(retiring: (managed + retired).filter { $0 != id }), by: root))
        try await wait(for: .retire, root)
        return result(root, isComplete: true, written: try finish(root))
    }

    private static func managedRoots(_ status: JSONValue) -> [PublicKeyID] {
        (status["roots"]?.array ?? []).filter { $0["managed"] == .boolean(true) }.compactMap { $0["key"]?.keyID }
    }

    private func reportAbsentHosts(_ status: JSONValue) {
        for signer in status["signers"]?.array ?? [] where signer["state"] != .string("alive") {
            let name = VisibleText.escaped(signer["host"]?.string ?? "")
            report("the signer \(name) is absent, and needs `patina ca add-signer` again if it misses the rotation")
        }
        let names = (status["absent"]?.array ?? []).prefix(Self.namedHostLimit).compactMap { $0["host"]?.string }
        guard let count = status["absent_count"]?.integer, count > 0 else { return }
        let list = VisibleText.escaped(names.joined(separator: ", ")) + (count > names.count ? " and \(Int(count) - names.count) more" : "")
        report("absent hosts, which \(locksOutAbsent ? "must join again" : "stay admitted") if they miss the rotation: \(list)")
    }

    /// Present hosts are exempt too, because one may be rolled back to a snapshot with its old certificate.
    private func exemptAdmittedKeys(_ root: CAKey) async throws {
        let (status, id) = (try await CARequest.status.send(to: client.admin), root.certificate.key)
        guard status["absent"] != nil else { return report("warning: the agent runs an older release, so absent hosts must join again") }
        let admitted = try await CARequest.admitted.send(to: client.admin)
        let roots = (admitted["roots"]?.array ?? []).compactMap(\.keyID) + Self.managedRoots(status).filter { $0 != id }
        let keys = locksOutAbsent ? [] : (admitted["keys"]?.array ?? []).compactMap(\.keyID)
        let statements = try RotationExemption.parts(roots: roots, keys: keys).map {
            try JSONValue(binary: CAStatement(.exemption($0), by: root).bytes)
        }
        _ = try await CARequest.exempt.send(.members(("root", .string("\(id)")), ("statements", .array(statements))), to: client.admin)
    }

    private func result(_ root: CAKey, isComplete: Bool, written: [String]) -> JSONValue {
        .members(
            ("root", .string("\(root.certificate.key)")), ("complete", .boolean(isComplete)),
            ("key_file", .string(isComplete ? keyFile : pendingFile)), ("certificate", .string(root.certificate.text)),
            ("written", .array(written.map { .string($0) })))
    }

    private func takeLock() throws -> CInt {
        let store = try CertificateStore.required(configuration)
        guard !([store.caFile] + store.pairs.flatMap { [$0.files.certificate, $0.files.key] }).contains(where: isKeyFile) else {
            throw CAError("the agent uses \(keyFile) too: move the root key to a file of its own, and name that with --ca-key")
        }
        let lock = open(keyFile + ".lock", O_RDONLY | O_CREAT | O_CLOEXEC, 0o600)
        guard lock >= 0 else {
            throw CAError("cannot write next to \(keyFile): \(SystemError("open").reason); run this as root, or pass --ca-key")
        }
        guard flock(lock, LOCK_EX | LOCK_NB) == 0 else {
            close(lock)
            throw CAError("another `patina ca rotate` is running on this host")
        }
        return lock
    }

    private func isKeyFile(_ path: String) -> Bool { FileIdentity(path) == FileIdentity(keyFile) }

    /// Makes the new root or finds that of an interrupted run, and announces it.
    private func begin(_ status: JSONValue) async throws -> CAKey {
        let roots = status.trustedRoots
        var pending: CAKey?
        if Files.exists(pendingFile) {
            let content = try CertificateFiles.read(pendingFile)
            guard let found = CAKey.find(in: content, for: DERCertificate.list(pem: content)), found.certificate.generation > 0 else {
                throw CAError("\(pendingFile) is not from a rotation: move it away")
            }
            if status["completed"]?.keyID == found.certificate.key { return found }
            if !Self.isOvertaken(found, status) { pending = found }
        }
        if let other = status["rotation"], !other.isNull, !isForced, pending.map({ roots.contains($0.certificate) }) != true {
            throw CAError(
                "a rotation from \(other["host"]?.string ?? "another host") is unfinished: run `patina ca rotate` there to resume it, or "
                    + "pass --force here if that host or its new key is lost")
        }
        if let early = pending?.certificate, time(nil) < early.start {
            report("replacing the new root \(early.key.short), which was made while the clock was ahead")
            pending = nil
        }
        let old = Files.exists(keyFile) ? try CAKey.read(keyFile, for: roots) : nil
        guard old != nil || status["is_signer"] == .boolean(true) else {
            if let pending, roots.contains(pending.certificate) { return pending }
            throw CAError("\(keyFile) does not hold the root key, and this host is not a signer: run this on a signer, or pass --ca-key")
        }
        let root = try pending ?? CAKey.makeRoot(generation: (roots.map(\.generation).max() ?? 0) + 1, now: time(nil))
        if pending == nil { try Files.renewSecret(pendingFile, with: root.key + root.certificate.pem) }
        let host = status["host"]?.string ?? ""
        if let old {
            try await client.publish(CAStatement(.newRoot(root.certificate, host: host), by: old))
        } else {
            _ = try await CARequest.announce.send(
                .members(("root", .string(root.certificate.text)), ("host", .string(host))), to: client.admin)
        }
        return root
    }

    private static func isOvertaken(_ root: CAKey, _ status: JSONValue) -> Bool {
        let own = root.certificate
        let completed = status.trustedRoots.first { $0.key == status["completed"]?.keyID }
        let revoked = (status["roots"]?.array ?? []).filter { $0["revoked"] == .boolean(true) }.compactMap { $0["key"] }
        let dropped = (revoked + (status["retired"]?.array ?? [])).compactMap(\.keyID)
        return status.trustedRoots.contains { $0.rank > own.rank } || dropped.contains(own.key)
            || completed.map { $0.key != own.key && $0.generation >= own.generation } == true
    }

    /// Gives each signer an intermediate CA of the new root, and returns those that it waits for. Without a signer, this host becomes one.
    private func reissueSigners(_ root: CAKey) async throws -> [String] {
        let status = try await CARequest.status.send(to: client.admin)
        let signers = (status["signers"]?.array ?? []).filter { $0["state"] == .string("alive") }
        var done = Set(signers.filter { $0["root"]?.keyID == root.certificate.key }.compactMap { $0["actor"]?.string })
        if signers.isEmpty { _ = try await client.grant(nil, by: root, lifetime: status.lifetime) }
        var waiting: [String] = []
        for signer in signers {
            guard let actor = signer["actor"]?.string, done.insert(actor).inserted else { continue }
            do { _ = try await client.grant(actor, hostKey: signer["host_key"], by: root, lifetime: status.lifetime) } catch let error
                as CAError
            {
                waiting.append("\(signer["host"]?.string ?? actor) (\(error))")
            }
        }
        return waiting
    }

    /// Returns whether a host's HTTP API uses the cluster's CA.
    @discardableResult
    private func wait(for step: RotationProgress.Step, _ root: CAKey) async throws -> Bool {
        var affectsAPI = false
        try await wait("hosts", root) {
            // A signer may have been down, or added meanwhile.
            let signers = step == .renew ? try await reissueSigners(root) : []
            let progress = try await client.progress(of: root.certificate.key, step)
            affectsAPI = progress["affects_api"] == .boolean(true)
            return signers + (progress["waiting"]?.array ?? []).map { "\($0["host"]?.string ?? "") (\($0["reason"]?.string ?? ""))" }
        }
        return affectsAPI
    }

    /// Repeats `check` until it lists no host. The agent may restart meanwhile.
    private func wait(_ subject: String, _ root: CAKey, _ check: () async throws -> [String]) async throws {
        let deadline = Instant.now + timeout
        var shown = ""
        while true {
            var waiting: [String]
            do {
                let status = try await CARequest.status.send(to: client.admin)
                if status["completed"]?.keyID != root.certificate.key, Self.isOvertaken(root, status) {
                    try? Files.remove(pendingFile)
                    throw CAError("another rotation has taken over, or the signer that began this one was removed: see `patina ca status`")
                }
                waiting = try await check()
            } catch let failure as AdminClient.Failure {
                waiting = ["this host (\(failure))"]
            }
            if waiting.isEmpty { return }
            let more = waiting.count > Self.namedHostLimit ? " and \(waiting.count - Self.namedHostLimit) more" : ""
            let list = waiting.prefix(Self.namedHostLimit).joined(separator: ", ") + more
            guard Instant.now < deadline else {
                let command = "patina ca rotate" + (locksOutAbsent ? " --lock-out-absent" : "")
                throw CAError(
                    "timed out waiting for \(subject): \(list). The cluster keeps working; run `\(command)` again to resume")
            }
            if list != shown { report("    waiting for \(list)") }
            shown = list
            try await Task.sleep(for: Self.pollInterval)
        }
    }

    /// Puts the new key in place of the old one, which is kept under another name, and updates the configured files.
    private func finish(_ root: CAKey) throws -> [String] {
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
            report("warning: \(error); run `patina ca install` to update the configured files")
        }
        try Files.remove(pendingFile)
        return written
    }
}
