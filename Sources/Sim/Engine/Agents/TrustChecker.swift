import PatinaHost
import PatinaProtocol
import PatinaSimScenario
import PatinaTrust

/// Checks whom the hosts of a scenario with a CA let in. It knows only the operator's commands, the certificates that were signed and the
/// rows that each database has had, and never reads a denial file or the admission register. A machine is identified by its host key.
final class TrustChecker {
    /// A revocation that a machine's database has had.
    struct Stored {
        enum Subject: Equatable {
            case key(PublicKeyID)
            /// It was revoked, or was a single-use token and is used.
            case joinToken(String)
            case apiToken(lineage: String)
        }

        let subject: Subject
        let at: Instant
    }

    /// Work that had begun when a revocation arrived may still finish within this time.
    private static let grace = Duration.seconds(1)

    /// By node. It goes back with a disk snapshot, and with nothing else.
    var stored: [[Stored]]
    /// The machines for which `add-signer` is running, and the nodes that run it.
    var appointments: [(machine: PublicKeyID, author: Int)] = []
    /// The machines for which `cluster remove` has succeeded.
    var removed: [PublicKeyID] = []
    /// When each new machine began to join. Never iterated.
    var joinStarts: [PublicKeyID: Instant] = [:]
    /// The new machines whose signer had missed its own revocation. The members must refuse them, until an operator joins them again.
    private(set) var lockedOut: [PublicKeyID] = []
    private var signers: [(key: PublicKeyID, root: PublicKeyID, machine: PublicKeyID)] = []
    /// The machines that have run with an expired certificate.
    private var expired: [PublicKeyID] = []
    private let findings: AgentFindings
    private let hosts: [SimulatedHost]

    init(_ findings: AgentFindings, hosts: [SimulatedHost]) {
        (self.findings, self.hosts) = (findings, hosts)
        stored = hosts.map { _ in [] }
    }

    private var now: Instant { findings.clock.now }

    private func hasStored(_ subject: Stored.Subject, _ host: SimulatedHost, by time: Instant) -> Bool {
        stored[host.index].contains { $0.subject == subject && $0.at <= time }
    }

    private func mustEnforce(_ subject: Stored.Subject, _ host: SimulatedHost) -> Bool {
        hasStored(subject, host, by: !host.isStalled && now - host.lastStalled > Self.grace ? now - Self.grace : host.upSince)
    }

    // MARK: Revocations

    private static func subjects(of records: [ClusterRecord]) -> [Stored.Subject] {
        records.compactMap { record -> Stored.Subject? in
            switch record.kind {
            case .revocation: PublicKeyID(String(record.key.prefix { $0 != "/" })).map { .key($0) }
            case .joinTokenRevocation, .joinTokenUse: .joinToken(record.key)
            case .token where record.key.hasPrefix("revoked/"): .apiToken(lineage: String(record.key.split(separator: "/")[1]))
            default: nil
            }
        }
    }

    /// A new machine knows only the revocations that came with its certificate.
    func joined(_ host: SimulatedHost, revocations: [ClusterRecord]) {
        stored[host.index] = Self.subjects(of: revocations).map { Stored(subject: $0, at: now) }
    }

    /// Call at the start of a process, and whenever its records change.
    func recordsChanged(_ process: TrustProcess, at host: SimulatedHost, isStarting: Bool) {
        let subjects = Self.subjects(of: process.storedRecords)
        if isStarting { findings.outcome.keptRevocations += UInt64(stored[host.index].count { !subjects.contains($0.subject) }) }
        for subject in subjects where !hasStored(subject, host, by: now) { stored[host.index].append(Stored(subject: subject, at: now)) }
        for case .key(let key) in stored[host.index].map(\.subject) where !process.revocations.contains(key) {
            findings.violated(.revocations, "node:\(host.index) had stored the revocation of the key \(key), and no longer refuses it")
        }
        if isStarting { check(host) }
    }

    func check(_ host: SimulatedHost) {
        if host.credentials?.presented.isValid(at: host.wall.seconds) == false, !expired.contains(host.keyID) { expired.append(host.keyID) }
        for lineage in host.process?.agent?.tokens.lineages ?? [] where mustEnforce(.apiToken(lineage: lineage), host) {
            findings.violated(.revocations, "node:\(host.index) had stored the revocation of the token \(lineage), and accepts it")
        }
    }

    func admitted(_ key: PublicKeyID, token: String, by host: SimulatedHost) {
        guard let start = joinStarts[key], let process = host.trust else { return }
        if hasStored(.joinToken(token), host, by: start) {
            findings.violated(.revocations, "node:\(host.index) had stored the end of the join token \(token), and admits a host with it")
        }
        // A signer that has met an uninformed peer, or that does not wait for peers, cannot know of its removal until it is told.
        let mustWait = !host.isFirst && host.settings.availability.isStrict
        let mustKnow = hasStored(.key(host.keyID), host, by: start) || !process.wasAccepted && (mustWait || !process.refusingPeers.isEmpty)
        if removed.contains(host.keyID), mustKnow {
            findings.violated(.removedSigners, "node:\(host.index) was removed, and admits a host")
        }
    }

    // MARK: Signers

    /// - Parameter owner: the machine that has the key, if it is a CA's.
    func issued(_ certificate: CertificateTable.Entry, to owner: PublicKeyID?, by machine: PublicKeyID, isRenewal: Bool) {
        guard let issuer = hosts.first(where: { $0.keyID == machine }) else { return }
        if isRenewal { findings.outcome.renewals += 1 }
        if mustEnforce(.key(certificate.key), issuer) {
            findings.violated(.revocations, "node:\(issuer.index) had stored the revocation of the key \(certificate.key), and signs it")
        }
        if !isRenewal, let start = joinStarts[certificate.key] {
            lockedOut.removeAll { $0 == certificate.key }
            let informed = hosts.filter { hasStored(.key(certificate.issuer), $0, by: start) }
            if !informed.isEmpty, !informed.contains(where: { $0 === issuer }) { lockedOut.append(certificate.key) }
        }
        guard certificate.role == .signer, let owner else { return }
        let wasSigner = signers.contains { $0.machine == owner && !mustEnforce(.key($0.key), issuer) }
        signers.append((certificate.key, certificate.issuer, owner))
        // `init cluster`, and a rotation without any signer, make the holder of the root key one.
        guard owner != machine, !wasSigner, !appointments.contains(where: { $0 == (owner, issuer.index) }) else { return }
        let name = hosts.first { $0.keyID == owner }.map { "node:\($0.index)" } ?? "a replaced machine"
        findings.violated(.signers, "node:\(issuer.index) gives \(name) an intermediate CA, although nobody has run add-signer for it")
    }

    // MARK: Rejoining

    /// Call at the end of a run whose faults stopped at least `Scenario.rejoinTime` ago.
    func checkRejoined() {
        let running = hosts.filter { $0.isUp && !removed.contains($0.keyID) }
        let revoked = running.flatMap { stored[$0.index] }.compactMap { if case .key(let key) = $0.subject { key } else { nil } }
        let members = running.filter { !revoked.contains($0.keyID) }
        let retired = members.flatMap { $0.trust?.controller?.ca.retired ?? [] }
        let isSignerLeft = signers.contains { signer in
            !revoked.contains(signer.key) && !revoked.contains(signer.root) && !retired.contains(signer.root)
                && members.contains { $0.credentials?.files.signerKeys[signer.root] == signer.key.bytes }
        }
        guard isSignerLeft else { return }
        findings.outcome.rejoined += UInt64(members.count { expired.contains($0.keyID) })
        for host in members {
            guard let own = host.credentials else { continue }
            for peer in members where peer !== host {
                if let refusal = peer.credentials.flatMap({ own.standing(of: $0.presented).refusal }) {
                    findings.violated(.rejoining, "node:\(host.index) still refuses the certificate of node:\(peer.index): \(refusal)")
                } else if host.process?.node.member(peer.identity)?.state.isPresent != true {
                    findings.violated(.rejoining, "node:\(host.index) still does not list node:\(peer.index) as a member")
                } else if let key = peer.credentials?.revocations.keys.first(where: { !own.revocations.contains($0) }) {
                    findings.violated(.revocations, "node:\(host.index) has not learned from node:\(peer.index) that \(key) is revoked")
                }
            }
            if host.process?.core.controllers?.view.removal != nil {
                findings.violated(.rejoining, "node:\(host.index) still reports that it was removed")
            }
        }
    }
}
