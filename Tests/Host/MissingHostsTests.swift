// Goal: a forgotten host counts as absent, also after a restart, until it is removed or replaced, or a majority gives up on it.

import PatinaProtocol
import Testing

@testable import PatinaHost

@Suite struct MissingHostsTests {
    private let lost = MemberRecord(actor: ActorID(high: 1, low: 1), address: Address(ipv4: 1, port: 1), generation: 2)

    private func register() -> KnownHosts {
        var known = KnownHosts()
        known.note(lost, MemberAttributes(host: "cedar"), wall: 5)
        known.note(isExpected: true, of: lost.actor)
        return KnownHosts(bytes: known.bytes)
    }

    private func isMissing(members: [Member] = [], removal: HostRemoval.Scope? = nil, isReplaced: Bool = false) -> Bool {
        var (known, hosts) = (register(), MissingHosts())
        if isReplaced { hosts.noteReplaced(lost.actor) }
        let removals = removal.map { [HostRemoval(actor: lost.actor, name: "cedar", scope: $0, author: ActorID(high: 1, low: 2))] } ?? []
        return hosts.update(&known, members: members, removals: removals, now: .zero) == [lost.actor]
    }

    private func other(named name: String, port: UInt16) -> Member {
        let record = MemberRecord(actor: ActorID(high: 1, low: 2), address: Address(ipv4: 1, port: port), generation: 1)
        return Member(record: record, incarnation: 0, state: .alive, attributes: MemberAttributes(host: name))
    }

    @Test("missing hosts: one that is listed, removed or replaced is not missing")
    func reasons() {
        #expect(isMissing() && isMissing(members: [other(named: "cedar", port: 2)]))
        #expect(!isMissing(members: [Member(record: lost, incarnation: 0, state: .down)]))
        #expect(!isMissing(isReplaced: true) && !isMissing(members: [other(named: "cedar", port: 1)]))
        #expect(isMissing(members: [other(named: "birch", port: 1)]), "a host of another name has only taken the address")
        #expect(!isMissing(removal: .permanent) && !isMissing(removal: .forgotten(throughGeneration: 2)))
        #expect(isMissing(removal: .forgotten(throughGeneration: 1)))
    }

    @Test("missing hosts: giving up needs the full time, and lasts")
    func givingUp() {
        var (known, hosts) = (register(), MissingHosts())
        let start = Instant.zero + .seconds(10)
        for now in [start, start + .seconds(5)] {
            let missing = hosts.update(&known, members: [], removals: [], now: now)
            #expect(missing == [lost.actor])
            hosts.giveUp(on: missing, missingSince: now - .seconds(5), in: &known)
        }
        var restored = KnownHosts(bytes: known.bytes)
        let missing = hosts.update(&restored, members: [], removals: [], now: start + .seconds(6))
        #expect(missing.isEmpty)
    }
}
