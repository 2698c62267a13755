// Goal: a host accepts only signed changes of the cluster's CA, and signers renew only what they may.
// Method: the pure values get real certificates and statements, and a time that the test chooses.

import Glibc
import PatinaIO
import PatinaJSON
import PatinaProtocol
import PatinaRuntime
import Testing

@testable import PatinaAgent
@testable import PatinaTrust

/// A root with one signer and one member.
private struct TestCA {
    static let now = 1_800_000_000
    static let address = Address(ipv4: 0x0A00_0001, port: 4_001)

    let root: CAKey
    let signer: CAKey
    let member: CAKey
    let grant: CAStatement

    init(generation: Int = 0, lifetime: String = "100s", now: Int = Self.now) throws {
        root = try GnuTLSCryptography().makeRoot(generation: generation, now: now)
        let (key, own) = (try Certificates.makeKey(), try Certificates.makeKey())
        signer = CAKey(certificate: try root.issueIntermediate(for: key.publicKey, now: now), key: key.pem)
        member = CAKey(
            certificate: try signer.issueMember(for: own.publicKey, hosts: ["10.0.0.1", "db.example"], now: now, end: now + 100),
            key: own.pem)
        let content = SignerGrant(
            certificate: signer.certificate, host: "ash", address: Self.address, hostKey: member.certificate.key,
            lifetime: try #require(CertificateLifetime(lifetime)), sequence: UInt32(generation))
        grant = try CAStatement(.signer(content), by: root)
    }

    var chain: [DERCertificate] { [member.certificate, signer.certificate] }

    func announcement(by key: CAKey) throws -> CAStatement { try CAStatement(.newRoot(root.certificate, host: "ash"), by: key) }
    func completion(of old: TestCA) throws -> CAStatement { try CAStatement(.completion(retiring: [old.root.certificate.key]), by: root) }

    /// The state of a host that has this root in its CA file.
    func host(_ statements: [CAStatement] = [], _ revocations: RevocationList = RevocationList()) -> ClusterCA {
        var ca = ClusterCA(configured: [root.certificate])
        ca.learn([grant] + statements, revocations, now: Self.now, confirmed: Set(statements))
        return ca
    }
}

private func revoking(_ key: CAKey, exempt: Set<PublicKeyID> = []) -> RevocationList {
    RevocationList(Revocation(key: key.certificate.key, exempt: exempt).records(using: .gnuTLS))
}

@Suite("Cluster CA")
struct ClusterCATests {
    private let now = TestCA.now

    @Test("binary data in requests is PEM exactly as GnuTLS writes it", arguments: [1, 2, 47, 48, 49, 96, 1_000])
    func binaryData(count: Int) throws {
        let bytes = (0..<count).map { UInt8(truncatingIfNeeded: $0 * 37) }
        let text = String(decoding: try pemText("DATA", bytes), as: UTF8.self)
        #expect(JSONValue(binary: bytes) == .string(text))
        #expect(JSONValue.string(text).binary == bytes)
        #expect(JSONValue.string(String(text.dropLast(2))).binary == nil)
    }

    @Test("only a trusted root or an unrevoked signer can add a root")
    func newRoots() throws {
        let (old, new, foreign) = (try TestCA(), try TestCA(generation: 1), try TestCA())
        let (one, both) = ([old.root.certificate], [old.root.certificate, new.root.certificate])
        #expect(old.host([try new.announcement(by: old.root)]).roots == both)
        #expect(old.host([try new.announcement(by: old.signer)]).roots == both)
        #expect(old.host([try new.announcement(by: old.signer)], revoking(old.signer)).roots == one)
        let impostor = CAKey(certificate: old.root.certificate, key: old.member.key)
        for key in [old.member, new.root, foreign.root, foreign.signer, impostor] {
            let ca = old.host([try new.announcement(by: key), new.grant, try new.completion(of: old)])
            #expect(ca.roots == one)
            #expect(ca.grants == [old.grant])
        }
        let grant = try #require(foreign.grant.grant)
        for key in [old.signer, old.root, impostor] { #expect(old.host([try CAStatement(.signer(grant), by: key)]).grants == [old.grant]) }
    }

    @Test("a rotation completes in any order of its records, survives a restart, and drops the roots that the old key vouched for")
    func completion() throws {
        let (old, new, rival) = (try TestCA(), try TestCA(generation: 1), try TestCA(generation: 9))
        let records = [
            try rival.announcement(by: old.signer), try new.announcement(by: old.root), new.grant, try new.completion(of: old),
        ]
        for order in [records, records.reversed()] {
            var ca = old.host(order)
            #expect(ca.roots == [new.root.certificate])
            #expect(ca.grants == [new.grant] && ca.rotation == nil)
            #expect(try ClusterCA(bytes: ca.bytes, configured: ca.configured, using: .gnuTLS) == ca)
            ca.learn(records + [old.grant, try rival.completion(of: new)], RevocationList(), now: now)
            #expect(ca.roots == [new.root.certificate])
            // The operator has replaced the CA file.
            #expect(try ClusterCA(bytes: ca.bytes, configured: [old.signer.certificate], using: .gnuTLS).roots == [old.signer.certificate])
        }
        #expect(throws: MalformedInput.self) { try ClusterCA(bytes: Array(old.host().bytes.dropLast()), configured: [], using: .gnuTLS) }
    }

    @Test("a signer changes the roots only when another member confirms that it is not revoked")
    func confirmation() throws {
        let (old, new, none) = (try TestCA(), try TestCA(generation: 1), RevocationList())
        let (announcement, completion) = (try new.announcement(by: old.signer), try new.completion(of: old))
        var (ca, confirmed) = (old.host(), Set<CAStatement>())
        for (statement, roots) in [(announcement, [old.root]), (completion, [old.root, new.root])] {
            let waiting = ca.learn([completion, announcement], none, now: now, confirmed: confirmed)
            #expect(waiting == [statement] && ca.roots == roots.map(\.certificate))
            #expect(ca.vouchers(of: statement) == [old.signer.certificate.key])
            #expect(try ClusterCA(bytes: ca.bytes, configured: ca.configured, using: .gnuTLS) == ca)
            confirmed.insert(statement)
        }
        ca.learn([completion], none, now: now, confirmed: confirmed)
        // A later revocation does not undo a complete rotation.
        ca.learn([], revoking(old.signer), now: now)
        #expect(ca.roots == [new.root.certificate])

        let grant = try #require(old.grant.grant)
        let hosts = (1...4).map { (number: UInt16) in
            KnownHost(
                actor: ActorID(high: 0, low: UInt64(number)), address: Address(ipv4: 1, port: number),
                keys: number == 2 ? [grant.hostKey] : [], isPresent: number <= 2, isEphemeral: number == 4)
        }
        #expect(hosts.witnesses(for: [grant], asker: hosts[0].actor) == [hosts[2]])
    }

    @Test("a removed signer can neither complete a rotation that it began, nor prevent the next one")
    func removedSigner() throws {
        let (old, stolen, next) = (try TestCA(), try TestCA(generation: 1), try TestCA(generation: 2))
        let begun = old.host([try stolen.announcement(by: old.signer), stolen.grant])
        let (signer, root) = (old.signer.certificate.key, stolen.root.certificate.key)
        #expect(begun.roots(vouchedForBy: [signer]) == [root])
        let attempts = [try stolen.completion(of: old), try next.announcement(by: stolen.root), try next.announcement(by: stolen.signer)]
        let real = [try next.announcement(by: old.root), try next.completion(of: old)]
        // The host that removes the signer revokes the root too, if it knows of it.
        for (revoked, roots) in [([signer, root], [old.root, stolen.root]), ([signer], [old.root])] {
            var ca = begun
            let revocations = RevocationList(revoked.flatMap { Revocation(key: $0).records(using: .gnuTLS) })
            ca.learn(attempts, revocations, now: now, confirmed: Set(attempts))
            #expect(ca.roots == roots.map(\.certificate) && ca.signers(revocations, now: now).isEmpty)
            ca.learn(real, revocations, now: now)
            #expect(ca.roots == [next.root.certificate])
        }
        #expect(old.host([try TestCA(generation: Int(UInt32.max)).announcement(by: old.signer)]).roots == [old.root.certificate])
    }

    @Test("the first signer's files are not created through a link in the state directory")
    func linkedFolder() throws {
        let folder = try Files.makeTemporaryDirectory(prefix: "ca")
        defer { try? Files.remove(folder) }
        var files = NewFiles()
        try files.folder("\(folder)/real")
        try files.file("\(folder)/real/a", [1], followsLink: false)
        #expect(symlink("\(folder)/real", "\(folder)/link") == 0)
        #expect(throws: SystemError.self) { try files.file("\(folder)/link/b", [1], followsLink: false) }
        #expect(try Files.list("\(folder)/real") == ["a"])
    }

    @Test("a renewal keeps the key and the names, and is refused for revoked, foreign and non-member certificates")
    func renewal() throws {
        let (own, foreign) = (try TestCA(), try TestCA())
        let (ca, leaf, none) = (own.host(), own.member.certificate, RevocationList())
        let renewed = try own.signer.renew(leaf, now: now + 50, end: .max)
        #expect(renewed.key == leaf.key && renewed.names == leaf.names && renewed.isMember)
        #expect(renewed.end == own.root.certificate.end)
        #expect(try ca.renewable([renewed, own.signer.certificate], none).root == own.root.certificate)
        #expect(throws: CAError.self) { try own.signer.renew(leaf, now: renewed.end, end: .max) }

        #expect(throws: CAError.self) { try ca.renewable(own.chain, revoking(own.member)) }
        #expect(throws: CAError.self) { try ca.renewable(own.chain, revoking(own.signer)) }
        #expect(try ca.renewable(own.chain, revoking(own.signer, exempt: [leaf.key])).leaf == leaf)
        #expect(throws: CAError.self) { try ca.renewable([own.signer.certificate], none) }
        var mixed = ClusterCA(configured: [own.root.certificate, foreign.root.certificate])
        mixed.learn([own.grant], none, now: now)
        #expect(throws: CAError.self) { try mixed.renewable(foreign.chain, none) }
        let path = try #require(CertificatePath(foreign.chain, roots: mixed.roots))
        #expect(RenewalSchedule.dueTime(of: path, mixed, none, now: now) == nil)
    }

    @Test("a certificate is due at half of its lifetime, or at once for a new root, a revoked issuer or a shorter lifetime")
    func dueTimes() throws {
        let (own, new, short) = (try TestCA(), try TestCA(generation: 1), try TestCA(lifetime: "10s"))
        func due(_ of: TestCA, _ ca: ClusterCA, _ revocations: RevocationList = RevocationList()) throws -> Int {
            let path = try #require(CertificatePath(of.chain, roots: ca.roots))
            return try #require(RenewalSchedule.dueTime(of: path, ca, revocations, now: now)) - now
        }
        let announcement = try new.announcement(by: own.root)
        #expect((40...50).contains(try due(own, own.host([announcement]))))
        #expect(try due(own, own.host([announcement, new.grant])) <= 0)
        #expect(try due(own, own.host(), revoking(own.signer)) <= 0)
        #expect(try due(short, short.host()) <= 0)
        // The clock was a day ahead when the certificate was issued.
        let (path, earlier) = (try #require(CertificatePath(own.chain, roots: [own.root.certificate])), now - 86_400)
        #expect(RenewalSchedule.dueTime(of: path, own.host(), RevocationList(), now: earlier) == earlier)
    }

    @Test("failed renewals back off, and become a problem after ten minutes")
    func retries() {
        var (schedule, attempts, lifetime) = (RenewalSchedule(), [Int](), CertificateLifetime.usual.seconds)
        for time in 0..<1_200 {
            #expect(schedule.isFailing(now: time, lifetime: lifetime) == (time >= 600))
            guard schedule.isTime(now: time, members: 3, lifetime: lifetime, random: 7) else { continue }
            attempts.append(time)
            schedule.failed("no answer", now: time, lifetime: lifetime, random: 0)
        }
        #expect(attempts == [0, 1, 3, 7, 15, 31, 63, 127, 255, 511, 811, 1_111])
        schedule = RenewalSchedule()
        let isImmediate = schedule.isTime(now: 0, members: 1_000, lifetime: lifetime, random: 7)
        #expect(!isImmediate)
    }

    @Test("after the clock is set back, a failed renewal is retried well within the certificate's lifetime")
    func retryAfterClockCorrection() {
        var schedule = RenewalSchedule()
        schedule.failed("no answer", now: 10_800, lifetime: 80, random: 0)
        let attempt = (0..<400).first { schedule.isTime(now: $0, members: 3, lifetime: 80, random: 0) }
        #expect(attempt == 10)
    }

    @Test("a rotation waits for hosts that are down or behind, and not for dead ephemeral or replaced ones")
    func progress() throws {
        let (root, other) = (try #require(PublicKeyID(bytes: Array(1...16))), try #require(PublicKeyID(bytes: Array(2...17))))
        func host(_ number: UInt16, port: UInt16? = nil, isPresent: Bool = true, isEphemeral: Bool = false) -> KnownHost {
            KnownHost(
                actor: ActorID(high: 0, low: UInt64(number)), address: Address(ipv4: 1, port: port ?? number), name: "\(port ?? number)",
                isPresent: isPresent, isEphemeral: isEphemeral)
        }
        let hosts = [host(1), host(2, isPresent: false), host(3, isPresent: false, isEphemeral: true), host(4, port: 1, isPresent: false)]
        var progress = RotationProgress(root: root, step: .renew)
        for report in [
            RotationReport(leading: other, dependencies: [root]), RotationReport(leading: root, dependencies: [root, other]),
            RotationReport(leading: root, dependencies: [root], awaitsJoiner: true),
        ] {
            progress.record(try #require(RotationReport(report.json)), of: hosts[0].actor)
            #expect(progress.waiting(among: hosts).map(\.host.label) == ["1", "2"])
        }
        progress.record(RotationReport(leading: root, dependencies: [root]), of: hosts[0].actor)
        #expect(progress.waiting(among: hosts + [host(5)]).map(\.host.label) == ["2", "5"])
        #expect(RotationProgress(root: root, step: .retire).waiting(among: hosts).map(\.host.label) == ["1"])
    }

    @Test("removing a signer's host revokes its grant, and removing its dead predecessor does not")
    func removal() throws {
        let grant = try #require(try TestCA().grant.grant)
        let signer = KnownHost(actor: ActorID(high: 0, low: 1), address: grant.address, name: "ash", keys: [grant.hostKey])
        let earlier = KnownHost(
            actor: ActorID(high: 0, low: 2), address: grant.address, name: "ash", keys: [grant.hostKey], isPresent: false)
        #expect([signer, earlier].grants(of: signer, among: [grant]) == [grant])
        #expect([signer, earlier].grants(of: earlier, among: [grant]).isEmpty)
        #expect([KnownHost]().grants(of: earlier, among: [grant]) == [grant])
    }

    @Test("a host with a signer's name and address is that signer only if it has one of its keys")
    func signerIdentity() throws {
        let grant = try #require(try TestCA().grant.grant)
        var host = KnownHost(actor: ActorID(high: 0, low: 1), address: grant.address, name: grant.host)
        #expect([host].holding(grant).isEmpty && [host].addresses(ofAbsent: [grant]) == [grant.address])
        host.provenSigners = [grant.certificate.key]
        #expect([host].holding(grant) == [host] && [host].addresses(ofAbsent: [grant]).isEmpty)
    }

    @Test("a retired root counts only for the keys that the current root has exempted")
    func exemptions() throws {
        let (old, new, none) = (try TestCA(), try TestCA(generation: 1), RevocationList())
        let ca = old.host([try new.announcement(by: old.root), new.grant, try new.completion(of: old)])
        let (root, key) = (old.root.certificate, old.member.certificate.key)
        let parts = RotationExemption.parts(roots: [root.key], keys: Array(repeating: root.key, count: RotationExemption.keyLimit) + [key])
        func signed(by author: CAKey) throws -> [CAStatement] { try parts.map { try CAStatement(.exemption($0), by: author) } }
        #expect(Set(try signed(by: new.root).map(\.record.key)).count == 2)
        #expect(ca.exemptRoots(for: key, by: try signed(by: new.root)) == [root.key])
        #expect(ca.exemptRoots(for: new.member.certificate.key, by: try signed(by: new.root)).isEmpty)
        for author in [old.root, new.signer, CAKey(certificate: new.root.certificate, key: old.root.key)] {
            #expect(ca.exemptRoots(for: key, by: try signed(by: author)).isEmpty)
        }
        #expect(try ca.renewable(old.chain, none, retired: [root]).root == root)
        #expect(throws: CAError.self) { try ca.renewable(old.chain, none) }
        #expect(throws: CAError.self) { try ca.renewable(old.chain, revoking(old.member), retired: [root]) }
    }

    @Test("a host follows as many rotations as an exemption covers, but no abandoned one and none from a revoked signer")
    func missedRotations() throws {
        let all = try (0...RotationExemption.rootLimit).map { try TestCA(generation: $0) }
        let (first, last, roots) = (all[0], all[all.count - 1], all.map(\.root.certificate))
        let steps = [(first, try TestCA(generation: 1))] + Array(zip(all, all.dropFirst()))
        let proofs = try steps.compactMap { RotationProof(try $1.announcement(by: $0.signer), roots: roots) }
        let completion = try last.completion(of: first)
        let history = RotationProof.leading(to: [last.root.certificate.key], among: proofs).map(\.statement) + [last.grant, completion]
        var ca = first.host()
        ca.follow(history, revoking(first.signer), now: now)
        #expect(ca == first.host())
        ca.follow(history, RevocationList(), now: now)
        #expect(ca.roots == roots && ca.grants == [first.grant, last.grant])
        #expect(try ClusterCA(bytes: ca.bytes, configured: ca.configured, using: .gnuTLS) == ca)
        ca.learn([completion], RevocationList(), now: now, confirmed: [completion])
        #expect(ca.roots == [last.root.certificate])
    }

    @Test("a root that is not valid yet makes no certificate due, and its certificates may move back to the old root")
    func earlyRoot() throws {
        let (old, early) = (try TestCA(), try TestCA(generation: 1, now: now + 10_800))
        let ca = old.host([try early.announcement(by: old.root), early.grant])
        let paths = [old, early].compactMap { CertificatePath($0.chain, roots: ca.roots) }
        let due = try #require(RenewalSchedule.dueTime(of: paths[0], ca, RevocationList(), now: now))
        #expect(due > now)
        #expect(paths[1].canMove(to: old.root.certificate, at: now) && !paths[1].canMove(to: old.root.certificate, at: now + 10_800))
    }

    @Test("a renewed certificate is used until the operator installs a newer one or another key")
    func renewedFiles() throws {
        let (own, folder) = (try TestCA(), try Files.makeTemporaryDirectory(prefix: "ca"))
        defer { try? Files.remove(folder) }
        let pair = AgentConfiguration.KeyPair(certificate: "\(folder)/cert.pem", key: "\(folder)/key.pem")
        let configuration = AgentConfiguration(
            database: .init(path: "\(folder)/state.db"), api: .init(bind: []),
            gossip: .init(bind: TestCA.address, security: .mutual(server: pair, ca: "\(folder)/ca.pem", client: pair)))
        let (store, roots, leaf) = (try #require(CertificateStore(configuration)), [own.root.certificate], own.member.certificate)
        func install(_ certificate: DERCertificate) throws -> HostCertificate {
            try Files.write(certificate.pem + own.signer.certificate.pem, to: pair.certificate)
            return try store.certificates(roots: roots)[0]
        }
        // A signer with a slow clock issues a certificate that looks older.
        let renewed = try own.signer.renew(leaf, now: now - 10, end: now + 200)
        try store.save(try #require(CertificatePath([renewed, own.signer.certificate], roots: roots)), replacing: try install(leaf))
        #expect(try install(leaf).leaf == renewed)
        #expect(try install(own.signer.renew(leaf, now: now - 20, end: now + 900)).leaf == renewed)
        #expect(try !install(own.signer.renew(leaf, now: now + 20, end: now + 30)).isRenewed)
        let other = try own.signer.issueMember(for: Certificates.makeKey().publicKey, hosts: ["10.0.0.1"], now: now - 20, end: now + 30)
        #expect(try !install(other).isRenewed)
    }
}
