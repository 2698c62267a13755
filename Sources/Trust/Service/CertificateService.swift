import PatinaHost
import PatinaProtocol
import Synchronization

/// A host's part in its cluster's CA. It applies the CA's records, renews the host's certificates, and issues certificates if the host is
/// a signer (`Sources/Trust/ca-protocol.md`).
package final class CertificateService: Sendable {
    enum Limits {
        /// How often the service checks whether anything is due.
        static let tick = Duration.seconds(1)
        /// The timeout of a request to another host. A request takes three round trips, which needs seconds on a slow link. With
        /// short-lived certificates the timeout is shorter, so that a dead signer leaves time to ask another.
        static func request(lifetime: Int) -> Duration { .seconds(min(6, max(2, lifetime / 60))) }
        /// The seconds between two searches for the signers among the members.
        static let survey = 10
        /// The seconds for which a rotation waits for a host that has just joined to become a member.
        static let joinGrace = 10
        /// After this many seconds, an unfinished rotation is a health problem.
        static let rotation = 86_400
        /// The members that a signer without a record introduces itself to in one tick.
        static let introductions = 8
        /// The seconds after which it repeats an introduction that succeeded, and one that failed.
        static let reintroduction = (success: 3_600, failure: 5)
        /// The members that are asked whether a signer is revoked.
        static let witnesses = 3
        /// The longest pause before absent hosts are asked again for roots and signers that this host may have missed.
        static let historyRetry = Duration.seconds(30)
        /// The rounds after its start in which every host asks, so that it learns of its own removal.
        static let historyRoundsAtStart = 6
        /// The hosts whose refusal of that request is logged, once each.
        static let historyWarnings = 16
    }

    /// The CA and this host's certificates, as its connections use them.
    struct View: Hashable, Sendable {
        var ca = ClusterCA(configured: [])
        var certificates: [HostCertificate] = []
        /// The intermediate CAs whose keys this host has, that of the latest root first.
        var keys: [OwnSigner] = []
        var servesAPI = false
        /// See `ActiveCertificates`.
        var apiRoot: PublicKeyID?
    }

    struct OwnSigner: Hashable, Sendable {
        let signer: ClusterCA.Signer
        let key: CAKey
    }

    struct State: Sendable {
        var view = View()
        /// Why the view is out of date.
        var error: String?
        /// Nil until the records have been read.
        var statements: [CAStatement]?
        /// The statements that wait for another member's confirmation, and those that have it (see `ClusterCA.learn`).
        var unconfirmed: [CAStatement] = []
        var confirmed = Set<CAStatement>()
        /// The revocations that the view reflects.
        var revocations = RevocationList()
        /// When this signer next introduces itself to each member.
        var introductions: [ActorID: Int] = [:]
        var schedules: [HostCertificate.Role: RenewalSchedule] = [:]
        var renewals = 0
        var lastSurvey: Int = 0
        /// The findings of the latest surveys, as problems. One that was found only once may be due to a lagging member list.
        var surveys: (latest: [String], confirmed: [String]) = ([], [])
        var admissions = AdmissionState()
        /// For each intermediate CA, the host key that has replaced the one in its grant (see `identifySigners`).
        var signerHostKeys: [PublicKeyID: PublicKeyID] = [:]
        var lastJoin: Int = 0
        /// Until then, a host that this signer admitted with outdated credentials may not have started.
        var joinersStartBy: Int = 0
        var progress: RotationProgress?
        var handlers: [EnrollmentKind: EnrollmentKind.Handler] = [:]
        var tasks: [Task<Void, Never>] = []
        var observer: Observer?
    }

    struct Observer: Sendable {
        let changed: @Sendable () -> Void
    }

    package struct Settings: Sendable {
        /// The host's name in messages.
        let name: String
        let bootstrap: [String]
        /// Members present their certificates to each other.
        let isMutual: Bool
        /// An intermediate CA that expires within this time is a health problem.
        let noticeSeconds: Int

        package init(name: String, bootstrap: [String], isMutual: Bool = true, noticeSeconds: Int = 0) {
            (self.name, self.bootstrap, self.isMutual, self.noticeSeconds) = (name, bootstrap, isMutual, noticeSeconds)
        }
    }

    let node: any TrustHost
    let crypto: any Cryptography
    let store: any CertificateStorage
    let settings: Settings
    let state = Mutex(State())
    /// Serialises everything that changes the files.
    let files = Mutex(())
    /// Both clocks when the process started.
    private let started: (steady: Instant, unixTime: Int)

    /// Blocks while it reads the files.
    package init(_ node: any TrustHost, store: any CertificateStorage, settings: Settings) {
        (self.node, crypto, self.store, self.settings) = (node, node.crypto, store, settings)
        started = (node.now, node.unixTime)
        loadAdmissions()
        refresh()
    }

    /// - Parameter onChange: called when other files have come into effect. It may block.
    package func start(onChange: @escaping @Sendable () -> Void) async {
        state.withLock { $0.observer = Observer(changed: onChange) }
        await node.serveEnrollment { [weak self] in await self?.answer($0, from: $1, client: $2) ?? [] }
        let watch = node.start { [self] in
            for await records in node.watchStatements() {
                try? await change { [self] in
                    let statements = records.prefix(ClusterCA.Limits.records).compactMap {
                        try? CAStatement(bytes: $0.value, using: crypto)
                    }
                    state.withLock { state in
                        (state.statements, state.confirmed) = (statements, state.confirmed.intersection(statements))
                        state.admissions.lastUpdate = 0
                    }
                    refresh()
                }
            }
        }
        let ticks = node.start { [self] in
            while await node.sleep(for: Limits.tick) { await tick() }
        }
        // A task of its own, so that members that do not answer delay no renewal.
        let exchanges = node.start { [self] in
            while await node.sleep(for: Limits.tick) {
                await confirmStatement()
                await announceOwnSigners()
                await updateAdmissionsIfDue()
            }
        }
        let history = node.start { [self] in await followMissedChanges() }
        state.withLock { $0.tasks = [watch, ticks, exchanges, history] }
    }

    package func stop() {
        for task in state.withLock({ $0.tasks }) { task.cancel() }
        state.withLock { ($0.handlers, $0.observer) = ([:], nil) }
    }

    var view: View { state.withLock { $0.view } }
    var revocations: RevocationList { node.revocations }
    /// The roots that are trusted now, as PEM.
    var roots: [UInt8] { view.ca.roots.flatMap(\.pem) }
    var isSigner: Bool { !ownSigners.isEmpty }
    /// The seconds by which the wall clock has been set forward since the start. A correction cancels a jump.
    var clockJump: Int { node.unixTime - started.unixTime - Int((node.now - started.steady).components.seconds) }

    /// Those that are valid now come first, and among them that of the latest root.
    var ownSigners: [OwnSigner] {
        let (revocations, now) = (revocations, node.unixTime)
        let all = view.keys.filter { !revocations.contains($0.key.certificate.key) && now < $0.signer.end }
        return all.filter { $0.signer.isValid(at: now) } + all.filter { !$0.signer.isValid(at: now) }
    }

    func knownHosts() async -> [KnownHost] { await node.directory().map { knownHosts($0) } ?? [] }

    func knownHosts(_ status: HostDirectory) -> [KnownHost] {
        var hosts = [KnownHost](status)
        for (signer, key) in state.withLock({ $0.signerHostKeys }).sorted(by: <) {
            for index in hosts.indices where hosts[index].keys.contains(key) { hosts[index].provenSigners.append(signer) }
        }
        return hosts
    }

    /// The signers' gossip addresses, those of present members first.
    func signerAddresses() async -> [Address] {
        var seen = Set<Address>()
        return locate(view.ca.signers(revocations, now: node.unixTime), among: await knownHosts()).map(\.address)
            .filter { seen.insert($0).inserted }
    }

    /// Orders signers by preference: present ones, then those of the latest root, then those that can issue for the whole lifetime.
    func locate(_ signers: [ClusterCA.Signer], among hosts: [KnownHost]) -> [(signer: ClusterCA.Signer, address: Address)] {
        let end = node.unixTime + view.ca.lifetime.seconds
        let located = signers.shuffled(using: node).map { (signer: $0, host: hosts.holding($0.grant).first) }
        func merit(_ signer: ClusterCA.Signer, _ host: KnownHost?) -> (Int, RootRank, Int) {
            (host?.isPresent == true ? 1 : 0, signer.root.rank, min(signer.end, end))
        }
        return located.sorted { merit($0.signer, $0.host) > merit($1.signer, $1.host) }
            .map { ($0.signer, $0.host?.address ?? $0.signer.grant.address) }
    }

    /// The changes that revoke a signer's intermediate CAs, and why they need `--force`.
    ///
    /// - Parameter removed: the signer's host, if that leaves the cluster too.
    func revocations(
        of grants: [SignerGrant], name: String, removing removed: ActorID?, _ admissions: Admissions
    ) -> (changes: [ClusterRecordChange], objection: String?) {
        guard !grants.isEmpty else { return ([], nil) }
        let members = admissions.members.filter { $0.actor != removed }
        let others = view.ca.signers(revocations, now: admissions.now).map(\.grant).filter { !grants.contains($0) }
        let removal = SignerRemoval(
            of: name, isLast: others.allSatisfy { members.holding($0).isEmpty }, members: members, register: admissions.register,
            removed: removed, now: admissions.now)
        let records = keys(revokedWith: grants).flatMap { Revocation(key: $0, exempt: removal.exempt).records(using: crypto) }
        return (records.map(ClusterRecordChange.put), removal.objection)
    }

    /// The intermediate CAs, and the roots that they have vouched for. The key of such a root would suffice to complete its rotation.
    func keys(revokedWith grants: [SignerGrant]) -> [PublicKeyID] {
        let (signers, state) = (grants.map(\.certificate.key), state.withLock { $0 })
        let announced = state.unconfirmed.filter { signers.contains($0.author.key) }.map(\.root)
        return Set(signers + state.view.ca.roots(vouchedForBy: signers) + announced).sorted()
    }

    // MARK: Applying the records

    /// Runs blocking work that may bring other files into effect.
    func change(_ body: @escaping @Sendable () throws -> Void) async throws {
        try await node.runBlocking { [self] in
            let before = view
            try body()
            if view != before { state.withLock { $0.observer }?.changed() }
        }
    }

    /// Reads the files, learns from the records, and puts the result into effect. Blocks.
    package func refresh() {
        var failure: String?
        do { try update { _ in } } catch { failure = "\(error)" }
        let known = state.withLock { [failure] state in
            defer { state.error = failure }
            return state.error
        }
        if let failure, failure != known { node.log(.error, "failed to update the certificates", metadata: ["reason": failure]) }
    }

    /// As `refresh`. `edit` sees the latest state, and nothing else changes it before the result is in effect.
    func update(_ edit: (inout ClusterCA) throws -> Void) throws {
        try files.withLock { _ in
            let (revocations, now) = (revocations, node.unixTime)
            let (statements, confirmed) = state.withLock { state in
                state.revocations = revocations
                return (state.statements ?? [], state.confirmed)
            }
            let stored = try store.readCA()
            var ca = stored
            let unconfirmed = ca.learn(statements, revocations, now: now, confirmed: confirmed)
            state.withLock { $0.unconfirmed = unconfirmed }
            try edit(&ca)
            if ca != stored { try store.save(ca) }
            let active = try store.activate(ca)
            let new = View(
                ca: ca, certificates: active.certificates, keys: try signerKeys(ca, revocations, now: now), servesAPI: active.servesAPI,
                apiRoot: active.apiRoot)
            log(from: state.withLock { $0.replaceView(by: new) }, to: new)
        }
    }

    /// Also deletes the keys that are revoked or belong to a retired root.
    private func signerKeys(_ ca: ClusterCA, _ revocations: RevocationList, now: Int) throws -> [OwnSigner] {
        for root in ca.retired { store.removeSignerKey(root: root) }
        var keys: [PublicKeyID: [UInt8]] = [:]
        for root in ca.roots {
            guard let pem = try store.signerKey(root: root.key),
                let id = (try? crypto.publicKey(of: pem)).flatMap(crypto.id(ofPublicKey:))
            else { continue }
            if revocations.contains(id) { store.removeSignerKey(root: root.key) } else { keys[id] = pem }
        }
        return ca.signers(revocations, now: now).compactMap { signer in
            let certificate = signer.grant.certificate
            return keys[certificate.key].map { OwnSigner(signer: signer, key: CAKey(certificate: certificate, key: $0)) }
        }
    }

    private func log(from old: View, to new: View) {
        if let rotation = new.ca.rotation, rotation != old.ca.rotation {
            node.log(.notice, "a CA rotation is under way", metadata: ["root": "\(rotation.certificate.key)", "host": rotation.host])
        }
        if new.ca.retired != old.ca.retired, let advice = outdatedFiles(new) { node.log(.warning, "\(advice)") }
        if new.keys.isEmpty != old.keys.isEmpty { node.log(.notice, "this host is \(new.keys.isEmpty ? "no longer " : "")a signer") }
    }

    /// The agent cannot write the configured files, and other programs may read them.
    func outdatedFiles(_ view: View) -> String? {
        guard view.ca.configured.contains(where: { view.ca.retired.contains($0.key) }) else { return nil }
        return "\(store.caFile) still has a retired CA, which the agent ignores: run `patina ca install` as root to update the files"
    }

    // MARK: Periodic work

    private func tick() async {
        if revocations != state.withLock({ $0.revocations }) { try? await change { [self] in refresh() } }
        let (view, now) = (view, node.unixTime)
        guard !view.ca.grants.isEmpty else { return }
        for certificate in view.certificates { await renewIfDue(certificate.role) }
        if abs(now - state.withLock { $0.lastSurvey }) >= Limits.survey { await survey(now: now) }
    }

    private func survey(now: Int) async {
        let (hosts, own) = (await identifySigners(), ownSigners.map(\.signer))
        let signers = view.ca.signers(revocations, now: now)
        let listed = signers.filter { hosts.holding($0.grant).map(\.actor) == [node.actor] }
        var found: [String] = []
        if own.isEmpty, await node.hasCaughtUp() {
            if !listed.isEmpty {
                found.append("this host is listed as a signer, but its key is missing from \(store.folder): run `patina ca add-signer`")
            } else if signers.allSatisfy({ hosts.holding($0.grant).isEmpty }) {
                found.append("no signer is left, so no certificate is renewed and no host can join by token: run `patina ca add-signer`")
            }
        }
        // Its peers refuse the old root, so it cannot catch up before another signer has renewed its certificate.
        if let latest = own.map(\.root.rank).max(), listed.contains(where: { $0.root.rank > latest }) {
            found.append(
                "this host is listed as a signer of a newer root, but lacks that key, as after a disk rollback: on a working member, "
                    + "run `patina ca add-signer` with the new root key")
        } else if !own.isEmpty, node.availability.phase != .removed, let awaited = try? await awaitedPeers(),
            !node.availability.mayAdmit || !awaited.isEmpty
        {
            found.append("this signer " + Self.admitsNobody(awaiting: awaited.map(node.printable)))
        }
        if let holders = own.first.map({ hosts.holding($0.grant) }), let holder = holders.first,
            !holders.contains(where: { $0.actor == node.actor })
        {
            found.append(
                "\(store.folder) has the signer key of \(holder.label), as after cloning a disk: delete its signer-*.key files, run "
                    + "`patina ca remove-signer` for that host, and add it again")
        }
        state.withLock { [found] state in
            let earlier = state.surveys.latest
            (state.surveys, state.lastSurvey) = ((found, found.filter { earlier.contains($0) }), now)
        }
    }

    // MARK: Health

    package var symptoms: [Symptom] {
        let (state, now) = (state.withLock { $0 }, node.unixTime)
        let ca = state.view.ca
        var all = state.surveys.confirmed.map { Symptom(.certificate, $0) }
        // Without a CA of its own, `CertificateMonitor` reports the only errors that can occur.
        if let error = state.error, !ca.grants.isEmpty || state.statements?.isEmpty == false {
            all.append(Symptom(.certificate, "the agent cannot update its certificates: \(error)", about: "certificate store"))
        }
        for certificate in state.view.certificates {
            guard let schedule = state.schedules[certificate.role], let error = schedule.error,
                schedule.isFailing(now: now, lifetime: ca.lifetime.seconds)
            else { continue }
            let matter = "the certificate of \(certificate.role.setting) cannot be renewed: \(error)"
            all.append(Symptom(.certificate, "\(matter); see `patina ca status`", about: "renewal of \(certificate.role)"))
        }
        if let signer = state.view.keys.first?.signer, signer.end - now < max(settings.noticeSeconds, ca.lifetime.seconds) {
            let matter =
                "this signer's intermediate CA expires in \(max(0, signer.end - now) / 86_400) days, and no certificate outlives it"
            all.append(Symptom(.certificate, "\(matter): run `patina ca rotate`", about: "signer"))
        }
        if let rotation = ca.rotation, state.revocations.contains(rotation.certificate.key) {
            let matter = "the CA rotation from \(rotation.host) was cancelled, because its signer was removed"
            all.append(Symptom(.certificate, "\(matter): run `patina ca rotate`", about: "rotation"))
        } else if let rotation = ca.rotation, now - rotation.certificate.start > Limits.rotation + crypto.clockTolerance {
            let advice = "run `patina ca rotate` there again, or with --force on another host"
            all.append(Symptom(.certificate, "the CA rotation from \(rotation.host) is unfinished: \(advice)", about: "rotation"))
        }
        return all
    }
}

extension CertificateService.State {
    /// Returns the previous view.
    fileprivate mutating func replaceView(by new: CertificateService.View) -> CertificateService.View {
        let old = view
        view = new
        if new.ca.roots != old.ca.roots || new.keys != old.keys { joinersStartBy = lastJoin + CertificateService.Limits.joinGrace }
        if new.ca.grants != old.ca.grants {
            for role in HostCertificate.Role.allCases { schedules[role]?.retrySoon() }
            (surveys, lastSurvey) = (([], []), 0)
        }
        return old
    }
}
