// Goal: a node has synced, and is ready, exactly when it can know that its rows are complete.
// Method: the state machines are given events and facts at chosen times.

import PatinaProtocol
import PatinaStore
import Testing

@testable import PatinaHost

@Suite struct ReadinessTests {
    private func node(_ mark: SyncMark?, isFirst: Bool = false, contacts: [Member.State?] = [], isStrict: Bool = true) -> ReadinessTracker {
        ReadinessTracker(mark: mark, cluster: 7, isFirst: isFirst, contacts: contacts, isStrict: isStrict, now: .zero)
    }

    /// Advances, and finishes a preparation at once.
    private func run(_ node: inout ReadinessTracker, at second: Int, isAlone: Bool = true, deferred: Int = 0) {
        let facts = ReadinessTracker.Facts(isAlone: isAlone, areMembersListed: true, deferredVersions: deferred)
        guard node.advance(to: .zero + .seconds(second), facts) else { return }
        node.prepared()
        _ = node.advance(to: .zero + .seconds(second), facts)
    }

    @Test("readiness: without a peer, only a database that has synced with this cluster serves, and none is ready")
    func alone() {
        let marks: [SyncMark?] = [.never, .restored, .cluster(8), .cluster(7), nil]
        var nodes = marks.map { node($0) }
        for index in nodes.indices { run(&nodes[index], at: 3_600) }
        #expect(nodes.map(\.hasSynced) == [false, false, false, true, true])
        #expect(!nodes.contains { $0.isReady || $0.needsClock })
    }

    @Test("readiness: a new node waits for the versions, the member names, the preparation and the schema, in that order")
    func joining() {
        var node = node(.never)
        node.caughtUp(now: .zero)
        let unlisted = ReadinessTracker.Facts(isAlone: false, areMembersListed: false, deferredVersions: 1)
        let starts = [1, 2, 3].map { node.advance(to: .zero + .seconds($0), unlisted) }
        #expect(starts == [false, true, false] && !node.hasSynced && node.mark == .never)
        node.prepared()
        run(&node, at: 4, deferred: 1)
        #expect(node.hasSynced && node.mark == .cluster(7) && node.isPreparedWithPeers && !node.isReady)
        run(&node, at: 5)
        #expect(node.isReady && !node.needsClock)
        node.move(to: 8, now: .zero + .seconds(6))
        #expect(node.isReady && !node.hasSynced && node.mark == .never)
    }

    @Test("readiness: deferred versions stop delaying it only if their schema change stays lost", arguments: [false, true])
    func lostSchemaChange(isLost: Bool) {
        var node = node(.never)
        node.caughtUp(now: .zero)
        run(&node, at: 0, deferred: 1)
        let facts = ReadinessTracker.Facts(isAlone: false, areMembersListed: true, deferredVersions: 1, isSchemaChangeLost: isLost)
        for second in [10, 24, 25] {
            _ = node.advance(to: .zero + .seconds(second), facts)
            #expect(node.isReady == (isLost && second == 25))
        }
    }

    @Test("readiness: a first node has synced at once, but stores that only after it has met a peer", arguments: [SyncMark.never, nil])
    func first(mark: SyncMark?) {
        var first = node(mark, isFirst: true)
        #expect(first.hasSynced && first.isStandalone && !first.isReady)
        run(&first, at: 0)
        #expect(first.isReady && !node(first.mark).hasSynced)
        first.caughtUp(now: .zero)
        run(&first, at: 1, isAlone: false)
        #expect(node(first.mark).hasSynced)
    }

    @Test("readiness: a first node waits for the peers of its previous run, and for a while after a restore")
    func formerPeers() {
        var (restarted, restored) = (node(.cluster(7), isFirst: true, contacts: [.left, nil]), node(.restored, isFirst: true))
        run(&restored, at: 14)
        #expect(restored.hasSynced && !restored.isReady)
        run(&restored, at: 15)
        run(&restarted, at: 3_600)
        #expect(restored.isReady && restored.mark == .never && !restarted.isReady)
    }

    @Test("readiness: a restored first node with cluster certificates serves nothing while its peers may still call")
    func restoredWithCredentials() {
        var node = ReadinessTracker(
            mark: .restored, cluster: 7, isFirst: true, contacts: [], isStrict: true, hasCredentials: true, now: .zero)
        run(&node, at: 14)
        #expect(!node.hasSynced)
        run(&node, at: 15)
        #expect(node.hasSynced && node.isReady)
    }

    @Test("readiness: a first node whose peers have all left waits for them only briefly, and another node for ever")
    func departedPeers() {
        var (first, other) = (node(.cluster(7), isFirst: true, contacts: [.left]), node(.cluster(7), contacts: [.left]))
        run(&first, at: 14)
        #expect(!first.isReady)
        run(&first, at: 15)
        run(&other, at: 3_600)
        #expect(first.isReady && first.mark == .cluster(7) && !other.isReady)
    }

    @Test("readiness: without strictness, a node is ready after 10 seconds alone, but has not synced")
    func lenient() {
        var node = node(.never, isStrict: false)
        run(&node, at: 9)
        run(&node, at: 10, isAlone: false)
        #expect(!node.isReady)
        run(&node, at: 10, deferred: 1)
        #expect(!node.hasSynced && node.isReady && !node.isPreparedWithPeers && node.mark == .never)
    }
}

@Suite struct MemberRosterTests {
    private func row(_ number: UInt64, _ host: String, _ state: Member.State) -> MemberChanges.Row {
        let record = MemberRecord(actor: ActorID(high: 0, low: number), address: Address(ipv4: 1, port: UInt16(number)), generation: 1)
        return .init(record: record, state: state, attributes: MemberAttributes(host: host, features: .healthReports), roundTripClass: nil)
    }

    private func roster(_ rows: [MemberChanges.Row]) -> MemberRoster {
        MemberRoster(own: ActorID(high: 0, low: 9), rows: rows.map { ($0, .zero) }, membership: MembershipConfiguration(), now: .zero)
    }

    @Test("roster: members of the previous run that stay unheard go down or leave, and are forgotten later")
    func remembered() {
        var roster = roster([row(1, "a", .suspect), row(2, "b", .suspect), row(3, "c", .suspect)])
        _ = roster.show(MemberChanges(rows: [row(1, "a", .alive)]))
        func changes(at second: Int) -> [String] {
            let changes = roster.advance(to: .zero + .seconds(second)) { (true, $0.low == 3) }
            return (changes.rows.map { "\($0.record.actor.low) \($0.state)" } + changes.forgotten.map { "\($0.low) forgotten" }).sorted()
        }
        let found = [29, 30, 3_630, 48 * 3_600 + 30].map(changes)
        #expect(found == [[], ["2 down", "3 left"], ["3 forgotten"], ["2 forgotten"]])
        #expect(!roster.hasRemembered && roster.expected == 1)
    }

    @Test("roster: a member of which a peer that kept running knows nothing has left long ago; after the peer's restart it is down")
    func witness() {
        for (generation, expected) in [(UInt64(1), Member.State.left), (2, .down)] {
            var roster = roster([row(1, "a", .suspect), row(2, "b", .suspect)])
            var peer = row(1, "a", .alive)
            peer.record = MemberRecord(actor: peer.record.actor, address: peer.record.address, generation: generation)
            _ = roster.show(MemberChanges(rows: [peer]))
            roster.caughtUp(now: .zero)
            let changes = roster.advance(to: .zero + MemberRoster.unlistedTimeout) { $0.low == 1 ? (true, false) : nil }
            #expect(changes.rows.map(\.state) == [expected])
        }
    }

    @Test("roster: a new namesake makes it forget a remembered member, and the name of a forgotten member is withheld too")
    func forgotten() {
        var roster = roster([row(1, "a", .down), row(2, "b", .down), row(3, "b", .suspect), row(4, "c", .down)])
        let removed = roster.forgetRemembered { $0.attributes.host == "c" }
        let shown = roster.show(MemberChanges(rows: [row(3, "b", .alive), row(5, "a", .alive), row(6, "c", .alive)]))
        let replaced = roster.advance(to: .zero + .seconds(1)) { _ in nil }
        #expect(removed.forgotten.map(\.low) == [4] && replaced.forgotten.map(\.low) == [1])
        #expect(shown.rows.map(\.attributes.host) == ["b", nil, nil])
    }

    @Test("roster: a successor gets the name of a departed member only after it has caught up, and a namesake at once")
    func successor() {
        var roster = roster([row(1, "a", .down), row(2, "b", .suspect)])
        let shown = roster.show(MemberChanges(rows: [row(3, "a", .alive), row(4, "b", .alive), row(5, "c", .alive)]))
        #expect(shown.rows.map(\.attributes.host) == [nil, "b", "c"])
        let released = [(5, false), (10, true), (11, true), (12, true)].map { second, hasCaughtUp in
            roster.advance(to: .zero + .seconds(second)) { _ in (hasCaughtUp, false) }.rows.map(\.attributes.host)
        }
        #expect(released == [[], [], [], ["a"]])
        let again = roster.show(MemberChanges(rows: [row(3, "a", .down), row(3, "a", .alive)]))
        #expect(again.rows.map(\.attributes.host) == ["a", "a"])
    }
}
