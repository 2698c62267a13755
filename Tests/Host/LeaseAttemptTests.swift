// Goal: a migration gets its lease exactly when every member that answers holds its writes, and of two hosts that ask at once one goes on.

import PatinaProtocol
import PatinaStore
import Testing

@testable import PatinaHost

@Suite struct LeaseAttemptTests {
    private static func actor(_ number: UInt64) -> ActorID { ActorID(high: number, low: 0) }

    /// Host 5 asks the hosts 7 and 9.
    private func decision(
        _ first: LeaseMessage.Content?, _ second: LeaseMessage.Content?, after seconds: Int, at stage: MigrationClaim.Stage = .commit
    ) -> LeaseAttempt.Decision? {
        let members = [(7, first), (9, second)].map { LeaseAttempt.Member(actor: Self.actor(UInt64($0)), name: "host \($0)", reply: $1) }
        let attempt = LeaseAttempt(
            number: 1, holder: Self.actor(5), claim: MigrationClaim(stage, tables: ["t"], seen: VersionSets()), began: .zero,
            members: members)
        return attempt.decision(at: .zero + .seconds(seconds))
    }

    @Test("migration lease: a silent member, or one that is behind, delays it briefly, and only the silent one is named")
    func granted() {
        #expect(decision(.answer(.granted), .answer(.granted), after: 0) == .granted(silent: []))
        #expect(decision(.answer(.behind), nil, after: 1) == nil)
        #expect(decision(.answer(.behind), nil, after: 2) == .granted(silent: ["host 9"]))
    }

    @Test("migration lease: a member that answers without holding its writes is never passed over")
    func busy() {
        #expect(decision(.answer(.granted), .answer(.busy), after: 4) == nil)
        #expect(decision(.answer(.granted), .answer(.busy), after: 5) == .refused(.migrationTimedOut, by: "host 9"))
    }

    @Test("migration lease: unseen writes refuse it, and another migration or its expiry takes precedence")
    func refusals() {
        #expect(decision(.answer(.unseenWrites), nil, after: 0) == .refused(.migrationMissedWrites, by: "host 7"))
        #expect(decision(.answer(.unseenWrites), .answer(.unseenMigration), after: 0) == .refused(.otherMigration, by: "host 9"))
        #expect(decision(.answer(.granted), .answer(.granted), after: 10) == .refused(.migrationTimedOut, by: nil))
    }

    @Test("migration lease: before the commit, unseen writes are awaited briefly if they can be merged, and refuse nothing")
    func earlierStages() {
        #expect(decision(.answer(.unseenWrites), .answer(.unseenMigration), after: 1, at: .first) == nil)
        #expect(decision(.answer(.unseenWrites), .answer(.unseenMigration), after: 2, at: .first) == .granted(silent: []))
        #expect(decision(.answer(.unseenWrites), .answer(.behind), after: 0, at: .late) == .granted(silent: []))
    }

    @Test("migration lease: a hold from the commit on lasts until the holder's versions have arrived, or five minutes without progress")
    func finalHold() throws {
        let (holder, start) = (Self.actor(5), Instant.zero)
        let request = LeaseMessage.Request(
            tables: ["t"], seen: IntervalSet(), earlier: IntervalSet(1...3), duration: MigrationHold.finalLimit)
        var hold = MigrationHold(request, of: LeaseMessage(.request(request), attempt: 1, from: holder, to: holder), after: nil, now: start)
        var ledger = VersionLedger()
        var hasArrived = [hold.advance(to: start + .seconds(60), ledger)]
        #expect(hold.isFinal && hold.until == start + MigrationHold.finalLimit)
        // The holder has skipped version 4.
        hold.release(attempt: 1, version: 5, now: start + .seconds(100))
        hasArrived.append(hold.advance(to: start + .seconds(100), ledger))
        ledger.apply(.buffered(try #require(ChunkID(actor: holder, version: 5, sequences: 0...9, lastSequence: 99))))
        hasArrived.append(hold.advance(to: start + .seconds(200), ledger))
        _ = hold.advance(to: start + .seconds(300), ledger)
        #expect(hold.until == start + .seconds(200) + MigrationHold.finalLimit)
        ledger.apply(.completed(holder, versions: 5...5))
        hasArrived.append(hold.advance(to: start + .seconds(301), ledger))
        #expect(hasArrived == [false, false, false, true])
    }

    @Test("migration lease: a host gives way to one with a smaller actor ID, and to one that has the lease already")
    func rivals() {
        #expect(decision(.taken(by: Self.actor(3)), nil, after: 0) == .refused(.otherMigration, by: "host 7"))
        #expect(decision(.taken(by: Self.actor(9)), nil, after: 3) == nil)
        #expect(decision(nil, .taken(by: Self.actor(9)), after: 0) == .refused(.otherMigration, by: "host 9"))
    }
}
