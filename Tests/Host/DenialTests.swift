// Goal: a denial stays in force whatever happens to the database, and does not follow a machine that becomes another host.
// Method: keepers are started one after the other on one file, with stores that have or lack the records.

import PatinaProtocol
import PatinaStore
import Synchronization
import Testing

@testable import PatinaHost

private func actor(_ number: UInt64) -> ActorID { ActorID(high: 1, low: number) }
private func keys(_ numbers: UInt64...) -> [PublicKeyID] { numbers.compactMap { PublicKeyID(bytes: actor($0).bytes) } }
private func record(_ kind: ClusterRecord.Kind, _ key: String) -> ClusterRecord { ClusterRecord(kind: kind, key: key, value: []) }

private func removal(of host: UInt64, by author: UInt64 = 9) -> HostRemoval {
    HostRemoval(actor: actor(host), name: "host", scope: .permanent, keys: keys(host), author: actor(author))
}

private func forgetting(_ host: UInt64, generation: UInt64 = 1) -> HostRemoval {
    HostRemoval(actor: actor(host), name: "host", scope: .forgotten(throughGeneration: generation), author: actor(9), time: host)
}

private func refusal(by host: UInt64) -> RemovalReports.Refusal {
    .init(actor: actor(host), address: Address(ipv4: 1, port: 1), key: keys(host)[0], chain: keys(1, 7))
}

@Suite struct DenialTests {
    private static let owner = Denials.Owner(actor: actor(1), keys: keys(1), bootstrap: ["a"])
    private let grants = [record(.token, "secret/web/l1/s1"), record(.token, "secret/ops/l2/s2"), record(.joinToken, "j")]
    private let ofHosts = [record(.revocation, "k/0/0"), removal(of: 2).record]
    private let ofTokens = [
        record(.token, "replaced/s2/0"), record(.token, "revoked/l1/5"), record(.joinTokenRevocation, "j"), record(.joinTokenUse, "j"),
    ]

    private final class Disk: Sendable {
        let file = Mutex(Denials().bytes)
        let isFull = Mutex(false)

        func start() throws -> DenialKeeper {
            DenialKeeper(try Denials(bytes: file.withLock { $0 }), owner: DenialTests.owner, memory: nil) { bytes in
                if self.isFull.withLock({ $0 }) { throw StoreError.closed }
                self.file.withLock { $0 = bytes }
            }
        }
    }

    private func store(_ records: [ClusterRecord]) throws -> Store {
        let store = try Store(.memory(name: StoreLocation.uniqueName("denials")), options: StoreOptions())
        if !records.isEmpty { _ = try store.changeClusterRecords(records.map { .put($0) }) }
        return store
    }

    private var sample: Denials {
        var denials = Denials()
        denials.owner = Self.owner
        denials.identity = ClusterIdentity(current: 5, previous: 6)
        denials.records.learn(stored: [ofHosts[1], ofTokens[1]])
        denials.reports.add(refusal(by: 3))
        return denials
    }

    @Test("denials: they outlive a lost and a restored database, and are written back")
    func restore() throws {
        let disk = Disk()
        #expect(try disk.start().review(store(grants + ofHosts + ofTokens + [forgetting(3).record])) == [])
        #expect(try disk.start().review(store([])) == ofHosts)
        let (keeper, restored) = (try disk.start(), try store(grants))
        #expect(try keeper.review(restored) == ofHosts + ofTokens)
        for _ in DenialRecords.kinds { _ = try keeper.reinstate(in: restored) }
        #expect(try keeper.review(restored) == [])
        let stored = try DenialRecords.kinds.flatMap { try restored.clusterRecords(of: $0) }
        #expect(Set(stored) == Set(grants + ofHosts + ofTokens))
    }

    @Test("denials: they are in force on a full disk, and are saved once there is room")
    func fullDisk() throws {
        let disk = Disk()
        let (keeper, full) = (try disk.start(), try store(grants))
        disk.isFull.withLock { $0 = true }
        let arrived = ofHosts + ofTokens + [record(.token, "secret/new/l3/s3")]
        keeper.take(unmerged: try store([]).changeClusterRecords(arrived.map { .put($0) }).chunks)
        #expect(try Set(keeper.review(full)) == Set(ofHosts + ofTokens))
        #expect(keeper.status.failure != nil)
        disk.isFull.withLock { $0 = false }
        keeper.take(keeper.initial)
        #expect(keeper.status.failure == nil)
        #expect(try Set(disk.start().review(full)) == Set(ofHosts + ofTokens))
    }

    @Test("denials: at its limit, a kind loses its oldest, but none that the database has")
    func limit() {
        let uses = (0..<ClusterRecord.kindCountLimit + 2).map { record(.joinTokenUse, "\($0)") }
        var records = DenialRecords(ofHosts + uses)
        records.learn(stored: [uses[0]])
        #expect(Array(records.all.prefix(4)) == ofHosts + [uses[0], uses[2]])
    }

    @Test("denials: a machine that becomes another host keeps only those of tokens")
    func owners() {
        func kept(_ old: Denials, keys: [PublicKeyID], bootstrap: [String] = ["a", "b"], isNew: Bool = true) -> [Bool] {
            var denials = old
            denials.pass(to: .init(actor: actor(8), keys: keys, bootstrap: bootstrap), isDatabaseNew: isNew)
            #expect(denials.records.all.contains(ofTokens[1]))
            return [denials.records.all.contains(ofHosts[1]), !denials.reports.isEmpty, denials.identity != nil]
        }
        #expect(kept(sample, keys: keys(1)) == [true, true, true])
        #expect(kept(sample, keys: keys(8)) == [false, false, false])
        #expect(kept(sample, keys: keys(1), bootstrap: ["c"]) == [true, true, false])
        var (plaintext, removed) = (sample, sample)
        plaintext.owner?.keys = []
        #expect(kept(plaintext, keys: [], isNew: false) == [true, true, true])
        #expect(kept(plaintext, keys: []) == [false, false, true])
        removed.reports.notice = removal(of: 1)
        #expect(kept(removed, keys: keys(1)) == [true, true, true])
        // A shared key is not revoked.
        removed.reports.notice?.keys = []
        #expect(kept(removed, keys: keys(1)) == [false, false, true])
    }

    @Test("denials: a refusal ends only if its member relents or is removed, or the certificate is replaced")
    func reports() {
        var reports = RemovalReports()
        reports.notice = removal(of: 1, by: 3)
        for host in UInt64(2)...4 { reports.add(refusal(by: host)) }
        let before = reports
        reports.accepted(by: actor(5), key: keys(5)[0])
        reports.review(chain: keys(1, 7), removals: [forgetting(3), removal(of: 5)], own: actor(1))
        #expect(reports == before)
        reports.accepted(by: actor(2), key: keys(6)[0])
        reports.review(chain: keys(1, 7), removals: [removal(of: 3)], own: actor(1))
        #expect(reports.notice == nil && reports.refusals == [refusal(by: 4)])
        reports.review(chain: keys(1, 8), removals: [], own: actor(1))
        #expect(reports.isEmpty)
    }

    @Test("denials: the file's format is fixed, skips additions, and shows any damage")
    func file() throws {
        var denials = sample
        denials.reports.notice = removal(of: 1)
        let bytes = denials.bytes
        #expect(ActorID(bytes: bytes.suffix(16))?.hexadecimal == "e06767234b14084febae8f18ecefc5dc")
        let extended = Array(bytes.dropLast(16)) + [99, 1, 0]
        #expect(try Denials(bytes: bytes) == denials)
        #expect(try Denials(bytes: extended + Denials.checksum(of: extended)) == denials)
        for index in bytes.indices {
            var changed = bytes
            changed[index] ^= 1
            for damaged in [changed, Array(bytes[..<index])] { #expect(throws: MalformedInput.self) { try Denials(bytes: damaged) } }
        }
    }

    @Test("removals: a host that is forgotten again keeps one record, and forgotten hosts make room for a removal")
    func forgottenHosts() {
        let (first, second) = (forgetting(1), forgetting(1, generation: 2))
        let replacement = HostRemoval.changes(recording: [second], besides: [first.record, removal(of: 2).record])
        #expect(replacement == [.delete(.removal, key: first.record.key), .put(second.record)])
        let many = (0...UInt64(HostRemoval.forgottenLimit)).map { forgetting($0 + 10).record }
        let changes = HostRemoval.changes(recording: [removal(of: 3)], besides: many + [removal(of: 2).record])
        #expect(changes == [.delete(.removal, key: many[0].key), .put(removal(of: 3).record)])
    }
}
