/// The beginning of a session, in which the server finds out which actors the client has to be told of.
///
/// It is always the server that compares, and it compares what has just come with its ledger of that moment. So its state means the same
/// however it came about, and whatever was written meanwhile: of every actor that it leaves out, the client had the same. Samples only
/// choose the way and the size.
extension Sync {
    /// What an actor without gaps takes in a state, about.
    private static let stateBytes = 21
    /// A server asks for another sketch rather than tell more actors than this in vain.
    private static let suspectsLimit = 256

    /// Bytes that finding so many actors may cost, beside the greeting and an envelope.
    private static func allowance(actors: Int) -> Int { 160 * max(actors, 1) + 448 }

    /// Changes the node's ledger, and what sync keeps beside it.
    mutating func apply(_ change: LedgerChange, to ledger: inout VersionLedger) {
        let before = ledger.fingerprint.low
        guard ledger.apply(change) else { return }
        let actor =
            switch change {
            case .completed(let actor, _): actor
            case .buffered(let chunk): chunk.actor
            }
        sketcher.note(ledger.fingerprint.low &- before, of: actor)
        for index in served.indices { served[index].changed(actor) }
    }

    // MARK: The client's side

    func greeting(for server: ActorID, context: NodeContext) -> SyncFrame.Greeting {
        let ledger = context.ledger
        var greeting = SyncFrame.Greeting(actor: actor, fingerprint: ledger.fingerprint, buckets: [ledger.fingerprint.low])
        let bits = ledger.suitableBucketBits
        // Two buckets take less room than a sample.
        if bits > 1, configuration.comparison == .sketches, context.features(of: server).contains(.sketches) {
            greeting.sample = .coarse(of: ledger)
        } else {
            greeting.buckets = ledger.bucketDigests(bits: bits)
        }
        return greeting
    }

    /// Answers the server's sample with a sketch, or with a greeting where that is cheaper.
    ///
    /// - Parameter failed: the width of a sketch that was not enough; 0 when this is the first.
    mutating func answer(
        _ sample: BucketSample, actors: Int, failed: Int, at index: Int, ledger: VersionLedger, into outputs: inout [Output]
    ) {
        let counted = sample.differing(from: ledger)
        let least = max(counted.least, abs(actors - ledger.actors.count), 1)
        let likely = max(counted.likely ?? Sketch.rows * Sketch.widthLimit, least)
        let width = min(max(Self.width(least: least, likely: likely, among: actors), 3 * failed), Sketch.widthLimit)
        var writer = ByteWriter()
        if failed < width, width * Sketch.columnBytes < (actors - likely) * Self.stateBytes {
            SyncFrame.sketch(sketcher.sketch(of: ledger, width: width), canWiden: Self.canWiden(width)).write(to: &writer)
        } else {
            // Buckets are worth their bytes while some of them are equal.
            let buckets = ledger.bucketDigests(bits: likely < actors / 4 ? ledger.suitableBucketBits : 0)
            SyncFrame.greeting(.init(actor: actor, fingerprint: ledger.fingerprint, buckets: buckets)).write(to: &writer)
        }
        own[index].state = .comparing(width: width, isLast: failed > 0)
        write(writer, to: own[index].id, into: &outputs)
    }

    static func canWiden(_ width: Int) -> Bool { (Sketch.widthLimit..<Sketch.widenedLimit).contains(width) }

    /// Samples cannot count so many actors. That a sketch has failed shows that enough of them differ to pay for the next.
    mutating func widen(from failed: Int, at index: Int, ledger: VersionLedger, into outputs: inout [Output]) {
        let width = failed * Sketch.widening
        var writer = ByteWriter()
        SyncFrame.sketch(sketcher.sketch(of: ledger, width: width), canWiden: Self.canWiden(width)).write(to: &writer)
        own[index].state = .comparing(width: width, isLast: true)
        // Nothing is heard while it travels.
        own[index].heardAt = own[index].heardAt + configuration.sessionTimeout * (failed / Sketch.widthLimit)
        write(writer, to: own[index].id, into: &outputs)
    }

    /// A third of a column for each actor is the least that decodes. What a sketch leaves open is paid with the states of actors that are
    /// equal, so the margin grows with their share.
    private static func width(least: Int, likely: Int, among actors: Int) -> Int {
        let doublings = min(Int.bitWidth - (actors / likely / 2).leadingZeroBitCount, 10)
        let wanted = likely * (32 + 4 * doublings) / 100 + 2 + max(doublings - 3, 0)
        // The sample, the heads of the frames and the states need the rest.
        return min(wanted, (allowance(actors: least) - 168 - 32 * least) / Sketch.columnBytes)
    }

    // MARK: The server's side

    /// - Parameter isFirst: nothing has been written to the session yet.
    mutating func answer(_ greeting: SyncFrame.Greeting, isFirst: Bool, at index: Int, ledger: VersionLedger, into outputs: inout [Output])
    {
        var writer = isFirst ? envelope.writer() : ByteWriter()
        if greeting.fingerprint == ledger.fingerprint {
            served[index].state = .idle
            SyncFrame.equal.write(to: &writer)
            return write(writer, to: served[index].id, into: &outputs)
        }
        if isFirst, let sample = greeting.sample, !Self.isToldAtOnce(ledger, sample) {
            return askForSketch(behind: writer, isLast: false, at: index, ledger: ledger, into: &outputs)
        }
        let bits = greeting.buckets.count.trailingZeroBitCount
        let ours = ledger.bucketDigests(bits: bits)
        let shift = VersionLedger.bucketBits - bits
        absent.agree(ledger) { ours[$0 >> shift] == greeting.buckets[$0 >> shift] }
        let state = ledger.state { ours[$0 >> shift] != greeting.buckets[$0 >> shift] }
        tell(state, behind: writer, at: index, ledger: ledger, into: &outputs)
    }

    /// True when the state of all actors is within what the difference may cost, and about as short as a sketch with its round trip.
    private static func isToldAtOnce(_ ledger: VersionLedger, _ sample: BucketSample) -> Bool {
        let (least, likely) = sample.differing(from: ledger)
        let bytes = min(allowance(actors: least), 512 + 2 * stateBytes * (likely ?? 128))
        guard ledger.actors.count <= bytes / (stateBytes - 1) else { return false }
        var writer = ByteWriter()
        SyncFrame.state(.init(fingerprint: ledger.fingerprint, isLast: true, state: ledger.state { _ in true })).write(to: &writer)
        return writer.count <= bytes
    }

    private mutating func askForSketch(
        behind start: ByteWriter, isLast: Bool, at index: Int, ledger: VersionLedger, into outputs: inout [Output]
    ) {
        var writer = start
        SyncFrame.sample(.fine(of: ledger), actors: ledger.actors.count).write(to: &writer)
        served[index].state = .comparing(isLast: isLast)
        write(writer, to: served[index].id, into: &outputs)
    }

    /// - Parameter isLast: no further sample may be sent.
    mutating func answer(_ sketch: Sketch, isLast: Bool, canWiden: Bool, at index: Int, ledger: VersionLedger, into outputs: inout [Output])
    {
        var rest = sketcher.sketch(of: ledger, width: sketch.width)
        rest.subtract(sketch)
        let keys = rest.peel()
        let all = ledger.actors
        var actors: [ActorID] = []
        if rest.isEmpty {
            for key in keys {
                actors += all[all.partitioningIndex { Sketch.key(of: $0) >= key }..<all.partitioningIndex { Sketch.key(of: $0) > key }]
            }
        } else if !isLast, sketch.width < Sketch.widthLimit, rest.suspects(among: all.count) > Self.suspectsLimit + 8 * sketch.width {
            return askForSketch(behind: ByteWriter(), isLast: true, at: index, ledger: ledger, into: &outputs)
        } else if canWiden, isWorthWidening(rest, among: all.count) {
            var writer = ByteWriter()
            SyncFrame.wider.write(to: &writer)
            served[index].state = .comparing(isLast: true, width: sketch.width * Sketch.widening)
            return write(writer, to: served[index].id, into: &outputs)
        } else {
            // What is left still tells of most actors that they are not in it.
            let found = Set(keys)
            actors = all.filter { rest.mayHold(Sketch.key(of: $0)) || found.contains(Sketch.key(of: $0)) }
        }
        absent.agree(ledger, but: actors)
        tell(ledger.state(of: actors), behind: ByteWriter(), at: index, ledger: ledger, into: &outputs)
    }

    /// Whether a wider sketch costs less than the states of all that `rest` leaves open. Three actors a column differ, or it had decoded.
    private func isWorthWidening(_ rest: Sketch, among actors: Int) -> Bool {
        let bytes = rest.width * Sketch.widening * Sketch.columnBytes
        return Self.canWiden(rest.width) && bytes + 16 <= limits.messageBytes
            && bytes < (rest.suspects(among: actors) - 3 * rest.width) * Self.stateBytes
    }

    private mutating func tell(
        _ state: PeerState, behind start: ByteWriter, at index: Int, ledger: VersionLedger, into outputs: inout [Output]
    ) {
        served[index].state = .idle
        var writer = start
        let frameBytes = chaos.point(.stateSplit) ? 64 : configuration.stateFrameBytes
        for frame in SyncFrame.StateFrame.frames(of: state, fingerprint: ledger.fingerprint, bytes: frameBytes) {
            frame.write(to: &writer)
            if writer.count >= Self.writeBytes {
                write(writer, to: served[index].id, into: &outputs)
                writer = ByteWriter()
            }
        }
        if writer.count > 0 { write(writer, to: served[index].id, into: &outputs) }
    }
}
