// Goal: only a permanent member that has synced speaks for the cluster, and hosts without one still do not wait for each other.

import PatinaProtocol
import Testing

@testable import PatinaHost

@Suite struct PeerEvidenceTests {
    private static let (ash, birch) = (ActorID(high: 1, low: 1), ActorID(high: 1, low: 2))

    /// A host that is level with ash. If it had synced before, it also knew birch.
    private func evidence(_ standing: SyncStanding?, hadSynced: Bool = true, isPermanent: Bool = true, isBirchGone: Bool = false)
        -> PeerEvidence
    {
        var evidence = PeerEvidence(hadSynced: hadSynced, awaited: hadSynced ? [Self.ash, Self.birch] : [])
        evidence.level(with: [LevelPeer(Self.ash, standing)])
        evidence.sampled()
        evidence.review(isPermanent: { _ in isPermanent }, expected: { isBirchGone ? [Self.ash] : [Self.ash, Self.birch] })
        evidence.review(permanent: { isBirchGone ? [Self.ash] : [Self.ash, Self.birch] }, lacksSource: { _ in false })
        return evidence
    }

    @Test("evidence: a permanent member that has synced is a witness, and so is one of an earlier release")
    func witness() {
        for standing in [SyncStanding.current, .unconfirmed, .serving, .synced, nil] {
            let result = evidence(standing)
            #expect(result.suffices && result.isWitnessed && !result.awaitsWitness && result.standing(in: .current).hasCaughtUp)
        }
    }

    @Test("evidence: hosts that start together confirm each other only if no permanent host is missing")
    func confirmation() {
        #expect(evidence(.current).isConfirmed && evidence(nil).isConfirmed && evidence(.synced, isBirchGone: true).isConfirmed)
        for standing in [SyncStanding.unconfirmed, .serving, .synced] {
            var result = evidence(standing)
            #expect(result.standing(in: .current) == .unconfirmed && result.standing(in: .current, hasRunLong: true) == .current)
            result.level(with: [LevelPeer(Self.ash, .current)])
            #expect(!result.isConfirmed)
        }
    }

    @Test("evidence: a new host that knows of its cluster does not sync by meeting another new one")
    func joiner() {
        var evidence = PeerEvidence(hadSynced: false, awaited: [], isSource: false)
        evidence.level(with: [LevelPeer(Self.ash, .unsynced)])
        evidence.sampled()
        evidence.review(permanent: { [Self.birch] }, lacksSource: { !$0.contains(Self.birch) })
        #expect(!evidence.suffices && evidence.standing(in: .gaveUp) == .unsynced)
        evidence.level(with: [LevelPeer(Self.birch, .current)])
        #expect(evidence.suffices)
    }

    @Test("evidence: an empty peer shows nothing while a permanent host is missing")
    func emptyPeer() {
        #expect(!evidence(.unsynced).suffices && evidence(.unsynced).awaitsWitness)
        let rest = evidence(.unsynced, isBirchGone: true)
        #expect(rest.suffices && !rest.awaitsWitness && !rest.isWitnessed)
    }

    @Test("evidence: an ephemeral peer, or a copy of a host without a witness, is enough for serving and writing, but is no witness")
    func noWitness() {
        for result in [evidence(.current, isPermanent: false), evidence(.copied)] {
            #expect(result.suffices && result.awaitsWitness && result.standing(in: .current) == .serving)
        }
    }

    @Test("evidence: empty hosts sync by meeting, but a copy of a host that had not caught up cannot vouch for it")
    func newHost() {
        #expect(evidence(.unsynced, hadSynced: false).standing(in: .current) == .current)
        #expect(!evidence(.synced, hadSynced: false).suffices)
        #expect(evidence(.serving, hadSynced: false).standing(in: .current) == .copied)
        #expect(evidence(.current, hadSynced: false).standing(in: .current) == .current)
    }
}
