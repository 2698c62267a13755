import PatinaJSON
import PatinaProtocol

/// Implements `patina ca rotate`. Every step can be repeated, and the only state is a file with the new root, so a second run resumes.
package struct CARotation: Sendable {
    private static let pollInterval = Duration.milliseconds(500)
    private static let namedHostLimit = 10

    private let client: CAClient
    private let files: any RootKeyStorage
    /// Start although a rotation from another host is unfinished, or this host's clock has jumped.
    package var isForced = false
    /// Stop when all hosts trust the new root.
    package var onlyPrepares = false
    /// Do not let the hosts that miss the rotation renew their certificates afterwards.
    package var locksOutAbsent = false
    /// How long one step may wait for hosts.
    package var timeout = Duration.seconds(600)
    /// Receives lines of progress.
    package var report: @Sendable (String) -> Void = { _ in }

    package init(_ client: CAClient, files: any RootKeyStorage) { (self.client, self.files) = (client, files) }

    private var machine: any TrustEnvironment { client.machine }
    private var crypto: any Cryptography { client.crypto }

    package func run() async throws -> JSONValue {
        let status = try await client.send(.check)
        let unlock = try files.lock()
        defer { unlock() }
        reportAbsentHosts(status)
        let root = try await begin(try await client.send(.status))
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
        let latest = try await client.send(.status)
        let managed = Self.managedRoots(latest)
        // The roots that are retired already are listed too, in case an earlier run stopped before it had told the other hosts.
        let retired = (latest["retired"]?.array ?? []).suffix(ClusterCA.Limits.roots).compactMap(\.keyID)
        try await client.publish(CAStatement(.completion(retiring: (managed + retired).filter { $0 != id }), by: root))
        try await wait(for: .retire, root)
        let written = try files.install(root) { report("warning: \($0)") }
        try files.removePending()
        return result(root, isComplete: true, written: written)
    }

    private static func managedRoots(_ status: JSONValue) -> [PublicKeyID] {
        (status["roots"]?.array ?? []).filter { $0["managed"] == .boolean(true) }.compactMap { $0["key"]?.keyID }
    }

    private func reportAbsentHosts(_ status: JSONValue) {
        for signer in status["signers"]?.array ?? [] where signer["state"] != .string("alive") {
            let name = machine.printable(signer["host"]?.string ?? "")
            report("the signer \(name) is absent, and needs `patina ca add-signer` again if it misses the rotation")
        }
        let names = (status["absent"]?.array ?? []).prefix(Self.namedHostLimit).compactMap { $0["host"]?.string }
        guard let count = status["absent_count"]?.integer, count > 0 else { return }
        let list = machine.printable(names.joined(separator: ", ")) + (count > names.count ? " and \(Int(count) - names.count) more" : "")
        report("absent hosts, which \(locksOutAbsent ? "must join again" : "stay admitted") if they miss the rotation: \(list)")
    }

    /// Present hosts are exempt too, because one may be rolled back to a snapshot with its old certificate.
    private func exemptAdmittedKeys(_ root: CAKey) async throws {
        let (status, id) = (try await client.send(.status), root.certificate.key)
        guard status["absent"] != nil else { return report("warning: the agent runs an older release, so absent hosts must join again") }
        let admitted = try await client.send(.admitted)
        let roots = (admitted["roots"]?.array ?? []).compactMap(\.keyID) + Self.managedRoots(status).filter { $0 != id }
        let keys = locksOutAbsent ? [] : (admitted["keys"]?.array ?? []).compactMap(\.keyID)
        let statements = try RotationExemption.parts(roots: roots, keys: keys).map {
            try JSONValue(binary: CAStatement(.exemption($0), by: root).bytes)
        }
        _ = try await client.send(.exempt, .members(("root", .string("\(id)")), ("statements", .array(statements))))
    }

    private func result(_ root: CAKey, isComplete: Bool, written: [String]) -> JSONValue {
        .members(
            ("root", .string("\(root.certificate.key)")), ("complete", .boolean(isComplete)),
            ("key_file", .string(isComplete ? files.keyFile : files.pendingFile)), ("certificate", .string(root.certificate.text)),
            ("written", .array(written.map { .string($0) })))
    }

    /// Makes the new root or finds that of an interrupted run, and announces it.
    private func begin(_ status: JSONValue) async throws -> CAKey {
        let roots = status.trustedRoots(using: crypto)
        var pending: CAKey?
        if let found = try files.readPending() {
            if status["completed"]?.keyID == found.certificate.key { return found }
            if !isOvertaken(found, status) { pending = found }
        }
        if let other = status["rotation"], !other.isNull, !isForced, pending.map({ roots.contains($0.certificate) }) != true {
            throw CAError(
                "a rotation from \(other["host"]?.string ?? "another host") is unfinished: run `patina ca rotate` there to resume it, or "
                    + "pass --force here if that host or its new key is lost")
        }
        if let early = pending?.certificate, machine.unixTime < early.start {
            report("replacing the new root \(early.key.short), which was made while the clock was ahead")
            pending = nil
        }
        let old = try files.readKey(for: roots)
        guard old != nil || status["is_signer"] == .boolean(true) else {
            if let pending, roots.contains(pending.certificate) { return pending }
            throw CAError(
                "\(files.keyFile) does not hold the root key, and this host is not a signer: run this on a signer, or pass --ca-key")
        }
        if pending == nil { try checkClock(status) }
        let root = try pending ?? crypto.makeRoot(generation: (roots.map(\.generation).max() ?? 0) + 1, now: machine.unixTime)
        if pending == nil { try files.savePending(root) }
        let host = status["host"]?.string ?? ""
        if let old {
            try await client.publish(CAStatement(.newRoot(root.certificate, host: host), by: old))
        } else {
            _ = try await client.send(
                .announce, .members(("root", .string(root.certificate.text)), ("host", .string(host))))
        }
        return root
    }

    /// A host that is far ahead loses its peers, and would complete a rotation alone, to a root that is not valid yet.
    private func checkClock(_ status: JSONValue) throws {
        guard let jump = status["clock_jump_secs"]?.integer, jump > crypto.clockTolerance else { return }
        let fact = "this host's clock has jumped \(jump / 60) minutes ahead since the agent started"
        guard isForced else { throw CAError("\(fact): correct it, or pass --force if it is right") }
        report("warning: \(fact)")
    }

    private func isOvertaken(_ root: CAKey, _ status: JSONValue) -> Bool {
        let own = root.certificate
        let completed = status.trustedRoots(using: crypto).first { $0.key == status["completed"]?.keyID }
        let revoked = (status["roots"]?.array ?? []).filter { $0["revoked"] == .boolean(true) }.compactMap { $0["key"] }
        let dropped = (revoked + (status["retired"]?.array ?? [])).compactMap(\.keyID)
        return status.trustedRoots(using: crypto).contains { $0.rank > own.rank } || dropped.contains(own.key)
            || completed.map { $0.key != own.key && $0.generation >= own.generation } == true
    }

    /// Gives each signer an intermediate CA of the new root, and returns those that it waits for. Without a signer, this host becomes one.
    private func reissueSigners(_ root: CAKey) async throws -> [String] {
        let status = try await client.send(.status)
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
        let deadline = machine.now + timeout
        var shown = ""
        while true {
            var waiting: [String]
            do {
                let status = try await client.send(.status)
                if status["completed"]?.keyID != root.certificate.key, isOvertaken(root, status) {
                    try? files.removePending()
                    throw CAError("another rotation has taken over, or the signer that began this one was removed: see `patina ca status`")
                }
                waiting = try await check()
            } catch let failure where client.channel.isDisconnection(failure) {
                waiting = ["this host (\(failure))"]
            }
            if waiting.isEmpty { return }
            let more = waiting.count > Self.namedHostLimit ? " and \(waiting.count - Self.namedHostLimit) more" : ""
            let list = waiting.prefix(Self.namedHostLimit).joined(separator: ", ") + more
            guard machine.now < deadline else {
                let command = "patina ca rotate" + (locksOutAbsent ? " --lock-out-absent" : "")
                throw CAError(
                    "timed out waiting for \(subject): \(list). The cluster keeps working; run `\(command)` again to resume")
            }
            if list != shown { report("    waiting for \(list)") }
            shown = list
            try await machine.pause(for: Self.pollInterval)
        }
    }
}
