/// The first phase of a sync session, in which the server finds out which actors' states the client needs.
///
/// The server always does the comparing, and compares the client's latest message with its current ledger. Its state therefore always has
/// the same meaning, whatever was written in the meantime: for every omitted actor, the client had the same versions. Samples only choose
/// the method and the size.
extension Sync {
    /// The approximate encoded size of the state of an actor without gaps.
    private static let stateBytes = 21
    /// A server asks for another sketch rather than send more unnecessary actor states than this.
    private static let suspectsLimit = 256

    /// State frames are buffered up to this size before they are written to the session.
    private static let stateWriteBytes = 32 * 1_024

    /// The byte budget for finding this many differing actors, not counting the greeting and an envelope.
    private static func allowance(actors: Int) -> Int { 160 * max(actors, 1) + 448 }

    /// Applies a change to the node's ledger and to the state that sync derives from it.
    mutating func apply(_ change: LedgerChange, to ledger: inout VersionLedger) {
        let before = ledger.fingerprint.low
        let actor =
            switch change {
            case .completed(let actor, _): actor
            case .buffered(let chunk): chunk.actor
            }
        guard ledger.apply(change) || change.discardsPieces && ledger.discardPieces(of: actor) else { return }
        sketcher.note(ledger.fingerprint.low &- before, of: actor)
        for index in served.indices { served[index].changed(actor) }
    }

    // MARK: The client's side

    func greeting(for server: ActorID, context: NodeContext) -> SyncFrame.Greeting {
        let ledger = context.ledger
        var greeting = SyncFrame.Greeting(actor: actor, fingerprint: ledger.fingerprint, buckets: [ledger.fingerprint.low])
        let bits = ledger.suitableBucketBits
        // Two bucket digests are smaller than a sample.
        if bits > 1, configuration.comparison == .sketches, context.features(of: server).contains(.sketches) {
            greeting.sample = .coarse(of: ledger)
        } else {
            greeting.buckets = ledger.bucketDigests(bits: bits)
        }
        return greeting
    }

    /// Answers the server's sample with a sketch, or with bucket digests if those are cheaper.
    ///
    /// - Parameter failed: the width of a previous sketch that could not be decoded; 0 if this is the first.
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
            // Bucket digests are worthwhile only if some buckets are equal.
            let buckets = ledger.bucketDigests(bits: likely < actors / 4 ? ledger.suitableBucketBits : 0)
            SyncFrame.greeting(.init(actor: actor, fingerprint: ledger.fingerprint, buckets: buckets)).write(to: &writer)
        }
        own[index].state = .comparing(width: width, isLast: failed > 0)
        write(writer, to: own[index].id, into: &outputs)
    }

    static func canWiden(_ width: Int) -> Bool { (Sketch.widthLimit..<Sketch.widenedLimit).contains(width) }

    /// Sends a wider sketch. A sample cannot count this many differences, but the failure of the last sketch shows that there are enough to
    /// justify the next.
    mutating func widen(from failed: Int, at index: Int, ledger: VersionLedger, into outputs: inout [Output]) {
        let width = failed * Sketch.widening
        var writer = ByteWriter()
        SyncFrame.sketch(sketcher.sketch(of: ledger, width: width), canWiden: Self.canWiden(width)).write(to: &writer)
        own[index].state = .comparing(width: width, isLast: true)
        write(writer, to: own[index].id, into: &outputs)
    }

    /// Decoding needs at least a third of a column per differing actor. Undecoded cells cost the states of actors that are in fact equal,
    /// so the margin grows with their share.
    private static func width(least: Int, likely: Int, among actors: Int) -> Int {
        let doublings = min(Int.bitWidth - (actors / likely / 2).leadingZeroBitCount, 10)
        let wanted = likely * (32 + 4 * doublings) / 100 + 2 + max(doublings - 3, 0)
        // The sample, the frame headers and the states need the rest of the budget.
        return min(wanted, (allowance(actors: least) - 168 - 32 * least) / Sketch.columnBytes)
    }

    // MARK: The server's side

    /// - Parameter isFirst: nothing has been written to the session yet.
    mutating func answer(_ greeting: SyncFrame.Greeting, isFirst: Bool, at index: Int, context: NodeContext, into outputs: inout [Output]) {
        let ledger = context.ledger
        var writer = isFirst ? firstResponse(to: greeting.actor, context: context) : ByteWriter()
        if greeting.fingerprint == ledger.fingerprint {
            served[index].state = .idle
            SyncFrame.equal.write(to: &writer)
            return write(writer, to: served[index].id, into: &outputs)
        }
        if isFirst, let sample = greeting.sample, !Self.isSentDirectly(ledger, sample) {
            return askForSketch(behind: writer, isLast: false, at: index, ledger: ledger, into: &outputs)
        }
        let bits = greeting.buckets.count.trailingZeroBitCount
        let ours = ledger.bucketDigests(bits: bits)
        let shift = VersionLedger.bucketBits - bits
        absent.agree(ledger) { ours[$0 >> shift] == greeting.buckets[$0 >> shift] }
        let state = ledger.state { ours[$0 >> shift] != greeting.buckets[$0 >> shift] }
        sendState(state, behind: writer, at: index, ledger: ledger, into: &outputs)
    }

    /// True if the state of all actors fits the budget for the difference, and is about as cheap as a sketch with its extra round trip.
    private static func isSentDirectly(_ ledger: VersionLedger, _ sample: BucketSample) -> Bool {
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
            // The undecoded rest still rules out most actors.
            let found = Set(keys)
            actors = all.filter { rest.mayHold(Sketch.key(of: $0)) || found.contains(Sketch.key(of: $0)) }
        }
        absent.agree(ledger, but: actors)
        sendState(ledger.state(of: actors), behind: ByteWriter(), at: index, ledger: ledger, into: &outputs)
    }

    /// Whether a wider sketch is cheaper than the states of all actors that `rest` does not rule out. At least three actors per column
    /// differ, or the sketch would have decoded.
    private func isWorthWidening(_ rest: Sketch, among actors: Int) -> Bool {
        let bytes = rest.width * Sketch.widening * Sketch.columnBytes
        return Self.canWiden(rest.width) && bytes + 16 <= limits.messageBytes
            && bytes < (rest.suspects(among: actors) - 3 * rest.width) * Self.stateBytes
    }

    private mutating func sendState(
        _ state: PeerState, behind start: ByteWriter, at index: Int, ledger: VersionLedger, into outputs: inout [Output]
    ) {
        served[index].state = .idle
        var writer = start
        let frameBytes = chaos.point(.stateSplit) ? 64 : configuration.stateFrameBytes
        for frame in SyncFrame.StateFrame.frames(of: state, fingerprint: ledger.fingerprint, bytes: frameBytes) {
            frame.write(to: &writer)
            if writer.count >= Self.stateWriteBytes {
                write(writer, to: served[index].id, into: &outputs)
                writer = ByteWriter()
            }
        }
        if writer.count > 0 { write(writer, to: served[index].id, into: &outputs) }
    }
}
