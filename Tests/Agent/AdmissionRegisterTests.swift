// Goal: an admitted key stays admitted for the stated period, whatever the member list says, and the register stays bounded.
// Method: the pure values get invented keys, and a time that the test chooses.

import PatinaProtocol
import Testing

@testable import PatinaAgent
@testable import PatinaTrust

private func key(_ number: Int) throws -> PublicKeyID { try #require(PublicKeyID(bytes: ActorID(high: 0, low: UInt64(number)).bytes)) }

private func host(_ number: Int, key other: Int? = nil, isPresent: Bool = true, isEphemeral: Bool = false) throws -> KnownHost {
    KnownHost(
        actor: ActorID(high: 0, low: UInt64(number)), address: Address(ipv4: UInt32(number), port: 1), name: "h\(number)",
        keys: [try key(other ?? number)], isPresent: isPresent, isEphemeral: isEphemeral)
}

@Suite("Admission register")
struct AdmissionRegisterTests {
    private let now = 1_800_000_000
    private let day = 86_400

    private func registering(_ hosts: KnownHost...) -> AdmissionRegister {
        var register = AdmissionRegister()
        for host in hosts { register.note(host, at: now) }
        return register
    }

    @Test("admissions: a host can leave at any time and return within the period", arguments: [false, true])
    func period(isEphemeral: Bool) throws {
        let member = try host(1, isEphemeral: isEphemeral)
        let (period, margin) = isEphemeral ? (day, day) : (730 * day, 30 * day)
        var register = AdmissionRegister()
        for time in stride(from: now, to: now + 5 * margin, by: margin / 50) {
            register.note(member, at: time)
            #expect(register.keys(at: time + period) == Set(member.keys))
            #expect(register.keys(at: time + period + margin).isEmpty)
        }
        #expect(register.entries.map(\.revision) == [4])
    }

    @Test("admissions: an entry keeps the newest former keys, which are not admitted")
    func formerKeys() throws {
        var register = AdmissionRegister()
        for number in 1...12 { register.note(try host(1, key: number), at: now) }
        let stored = AdmissionRegister(bytes: register.bytes)
        #expect(try stored.entries.flatMap(\.formerKeys) == (4...11).map(key))
        #expect(try stored.keys(at: now) == [key(12)])
    }

    @Test("admissions: a new key replaces the old one, and outdated knowledge does not bring that back")
    func newKey() throws {
        let old = registering(try host(1))
        var new = old
        new.note(try host(1, key: 2), at: now - 900 * day)
        new.note(try host(1, isPresent: false), at: now + day)
        new.merge(old.entries)
        #expect(try new.keys(at: now + 730 * day) == [key(2)])
        #expect(new.changes(from: old.entries) == new.entries.map { ClusterRecordChange.put($0.record) })
    }

    @Test("admissions: signers with different clocks settle on one record, and delete nothing")
    func clocks() throws {
        var (right, ahead) = (registering(try host(1), try host(2)), AdmissionRegister())
        ahead.merge(right.entries)
        ahead.note(try host(1), at: now + 9_000 * day)
        ahead.prune(removed: []) { _ in false }
        right.merge(ahead.entries)
        right.note(try host(1), at: now)
        #expect(right.changes(from: ahead.entries).isEmpty)
        #expect(try ahead.keys(at: now) == [key(1), key(2)])
    }

    @Test("admissions: removed hosts, revoked keys and joining hosts that became members lose their entries")
    func pruning() throws {
        var register = registering(try host(1), try host(2), try host(3))
        for number in [3, 4] { register.admit(try key(number), name: "new", at: now) }
        let (recorded, revoked) = (register.entries, try key(2))
        register.prune(removed: [try host(1).actor]) { $0 == revoked }
        #expect(try register.keys(at: now) == [key(3), key(4)])
        #expect(try register.keys(at: now + 2 * day) == [key(3)])
        let deletions = [0, 1, 3].map { (index: Int) in ClusterRecordChange.delete(.admission, key: recorded[index].id) }
        #expect(register.changes(from: recorded) == deletions)
    }

    @Test("admissions: 10,000 ephemeral hosts displace only the oldest ephemeral entries")
    func limits() throws {
        var register = registering(try host(1))
        for number in 2...10_001 { register.note(try host(number, isEphemeral: true), at: now + number * 3_600) }
        register.prune(removed: []) { _ in false }
        let kept: [Int] = [1] + Array(5_906...10_001)
        #expect(try register.keys(at: now) == Set(kept.map(key)))
        #expect(register.changes(from: []).count == AdmissionRegister.Limits.changes)
    }

    @Test("admissions: a host with the name and address of an absent one does not stand in for it")
    func absence() throws {
        let (gone, register) = (try host(1, isPresent: false), registering(try host(1), try host(2)))
        let members = [try host(2), KnownHost(actor: try host(3).actor, address: gone.address, name: gone.name, keys: [try key(3)])]
        #expect(register.hosts(including: members, at: now) == members + [gone])
    }

    @Test("admissions: the stored format is stable and extensible, and damage is skipped")
    func format() throws {
        let keys = [try key(7)]
        let entry = try #require(Admission(keys: keys, name: "a", member: nil, isEphemeral: true, expires: 300))
        let (head, name): ([UInt8], [UInt8]) = ([1, 1, 0, 0, 0, 0, 0xAC, 2, 16], [1, 97])
        let bytes = try head + key(7).bytes + name
        #expect(try entry.record == ClusterRecord(kind: .admission, key: "key/\(key(7))", value: bytes))
        #expect(Admission(ClusterRecord(kind: .admission, key: entry.id, value: bytes + [9])) == entry)
        #expect(Admission(ClusterRecord(kind: .admission, key: "other", value: bytes)) == nil)
        for count in bytes.indices { #expect(throws: MalformedInput.self) { try Admission(bytes: bytes.prefix(count)) } }
        let two = registering(try host(1), try host(2, isEphemeral: true))
        #expect(AdmissionRegister(bytes: two.bytes) == two)
        #expect(try AdmissionRegister(bytes: Array(two.bytes.dropLast())) == registering(host(1)))
    }

    @Test("admissions: removing a signer exempts forgotten hosts, and objects to the last signer and to unknown keys")
    func signerRemoval() throws {
        let (register, signer) = (registering(try host(1), try host(2), try host(3)), try host(1).actor)
        func removal(isLast: Bool = false, unheard number: Int) throws -> SignerRemoval {
            var member = try host(number)
            member.keys = []
            return SignerRemoval(of: "h1", isLast: isLast, members: [member], register: register, removed: signer, now: now)
        }
        #expect(try removal(unheard: 2).exempt == [key(2), key(3)])
        #expect(try removal(unheard: 2).objection == nil)
        #expect(try removal(unheard: 4).objection?.hasPrefix("the keys of h4 ") == true)
        #expect(try removal(isLast: true, unheard: 2).objection?.hasPrefix("h1 is the last signer") == true)
    }

    @Test("admissions: a rotation waits for a host that only another member lists as down")
    func downElsewhere() throws {
        let (member, root) = (try host(1), try key(9))
        let report = RotationReport(leading: root, down: [.init(actor: "\(try host(2).actor)", label: "h2")])
        var progress = RotationProgress(root: root, step: .trust)
        progress.record(try #require(RotationReport(report.json)), of: member.actor, among: [member])
        #expect(progress.waiting(among: [member]).first?.reason.hasPrefix("it lists h2 as down") == true)
        progress.record(report, of: member.actor, among: [member, try host(2)])
        #expect(progress.waiting(among: [member]).isEmpty)
    }
}
