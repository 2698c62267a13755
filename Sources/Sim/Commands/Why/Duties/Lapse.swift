import PatinaProtocol
import PatinaSimEngine
import PatinaStore

/// A step in which a node or its store owed the cluster something, and did not do it (`docs/guides/debug-a-simulation.md`).
///
/// Futures cannot find such a step: a repair that is left undone is left undone in all of them. So each step is held against what the
/// protocol promises, as it can be seen from outside: what goes into a node and comes out, what it knows, what its store has.
struct Lapse: Equatable {
    let step: Int
    /// A sentence without its full stop.
    let words: String

    /// The looks at stores have taken the run elsewhere, so that what was seen is not of the run that is explained.
    struct Divergence: Error {
        let step: Int
    }

    /// The first up to the end of the journal; nil in a sound cluster.
    static func find(in run: FailingRun, _ journal: RunJournal) throws(Divergence) -> Lapse? {
        let simulation = run.begin()
        let ioLog = NodeIOLog()
        simulation.ioLog = ioLog
        var (peers, answers, chores, lives) = (PeerDuties(), AnswerDuties(), ChoreDuties(), LifeDuties())
        for step in 1..<(journal.last + 1) {
            guard let pending = simulation.nextEvent() else { throw Divergence(step: step) }
            (ioLog.events, ioLog.effects) = ([], [])
            chores.expect(pending, in: simulation)
            simulation.process(pending)
            guard simulation.timeline.trace.digest.low == journal.steps[step].trace else { throw Divergence(step: step) }
            let words = peers.lapse(in: ioLog) ?? answers.lapse(in: ioLog) ?? chores.lapse(in: simulation)
            if let words { return Lapse(step: step, words: words) }
            if let lapse = lives.lapse(after: pending, at: step, in: simulation) { return lapse }
        }
        return nil
    }
}

/// One process of a machine.
struct Life: Hashable {
    let host: Int
    let number: Int

    init(_ host: Host) { (self.host, number) = (host.index, host.processID) }
}

extension Host {
    /// Asks on a connection of its own. Nil where there is no store that can be asked.
    func look<Seen>(_ body: (StoreReader) -> Seen?) -> Seen? {
        guard !hasFailingDisk, let reader = try? process?.store?.makeReader() else { return nil }
        defer { reader.close() }
        return body(reader)
    }
}
