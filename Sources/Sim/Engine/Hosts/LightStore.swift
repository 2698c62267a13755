import PatinaProtocol

/// What a machine has in place of SQLite where only some keep real stores: a set of versions, a bit for each one on the shelf. It outlives
/// the machine's processes, as a database does.
///
/// It answers a node as a store does, with two differences. It never opens a chunk that it is given. And it serves a version as it was
/// written, where a store leaves out what later ones have overwritten.
final class LightStore {
    let shelf: VersionShelf
    /// How often it was opened.
    var generation: UInt64 = 0
    private(set) var members: [MemberRecord] = []
    /// A bit for each place on the shelf behind the preloaded ones; the last word is never 0, so that equal sets are equal arrays.
    @exclusivity(unchecked) private(set) var bits: [UInt64] = []
    /// The chunks of versions that are here in part, by place.
    @exclusivity(unchecked) private(set) var pieces: [Int: [Chunk]] = [:]
    @exclusivity(unchecked) var clock = HybridClock()

    init(shelf: VersionShelf) { self.shelf = shelf }

    func has(_ place: Int) -> Bool {
        let bit = place - shelf.preloaded
        return bit < 0 || (bit / 64 < bits.count && bits[bit / 64] >> UInt64(bit % 64) & 1 == 1)
    }

    /// A version that was not here is complete.
    func keep(_ place: Int) {
        let bit = place - shelf.preloaded
        while bits.count <= bit / 64 { bits.append(0) }
        bits[bit / 64] |= 1 << UInt64(bit % 64)
        if !pieces.isEmpty { pieces[place] = nil }
    }

    /// Costs the whole shelf. While a process runs, its node has the same; a second one for each would double what a run takes.
    func makeLedger() -> VersionLedger {
        var ledger = shelf.preloadedLedger
        for place in shelf.preloaded..<shelf.versions.count where has(place) {
            let id = shelf.versions[place].chunks[0].id
            ledger.apply(.completed(id.actor, versions: id.version...id.version))
        }
        for place in pieces.keys.sorted() {
            for chunk in pieces[place] ?? [] { ledger.apply(.buffered(chunk.id)) }
        }
        return ledger
    }

    /// - Parameter wall: the machine's clock, in nanoseconds since 1970.
    func perform(_ task: StoreTask, wall: Int64) -> StoreReply {
        switch task {
        case .apply(let chunks, let empties): return apply(chunks, empties, wall: wall)
        case .read(let request): return read(request)
        // Its own audit finds no table. A peer's audit gets the answer of a release without audits.
        case .audit(.survey): return .audit(.survey(nil))
        case .audit, .snapshot: return .unsupported
        case .saveMembers(let list):
            members = list.sorted { $0.actor < $1.actor }
            return .savedMembers
        }
    }

    // MARK: Taking

    private func apply(_ chunks: [Chunk], _ empties: [EmptyVersions], wall: Int64) -> StoreReply {
        var changes: [LedgerChange] = []
        changes.reserveCapacity(chunks.count)
        for chunk in chunks {
            let id = chunk.id
            guard let place = shelf.place(of: id) else { return .failed(reason: "nobody has written \(id)") }
            guard !has(place) else { continue }
            if !id.isComplete {
                var received = IntervalSet()
                for piece in pieces[place] ?? [] { received.insert(piece.id.sequences) }
                guard !received.contains(id.sequences) else { continue }
                received.insert(id.sequences)
                guard received.contains(0...id.lastSequence) else {
                    pieces[place, default: []].append(chunk)
                    changes.append(.buffered(id))
                    continue
                }
            }
            keep(place)
            clock.observe(chunk.timestamp, wall: wall)
            changes.append(.completed(id.actor, versions: id.version...id.version))
        }
        for empty in empties {
            let places = shelf.places(of: empty.actor)
            let lacking = Self.versions(empty.versions, among: places).filter { !has(places[$0 - 1]) }
            guard let first = lacking.first, let last = lacking.last else { continue }
            for version in lacking { keep(places[version - 1]) }
            changes.append(.completed(empty.actor, versions: UInt64(first)...UInt64(last)))
        }
        return .applied(changes: changes, refused: [])
    }

    /// Those of a range that were written.
    private static func versions(_ range: ClosedRange<UInt64>, among places: [Int]) -> Range<Int> {
        let end = Int(min(range.upperBound, UInt64(places.count))) + 1
        return min(max(1, Int(clamping: range.lowerBound)), end)..<end
    }

    // MARK: Serving

    private func read(_ request: ReadRequest) -> StoreReply {
        var chunks: [Chunk] = []
        var bytes = 0
        for (index, want) in request.wants.enumerated() {
            let (actor, range, sequences): (ActorID, ClosedRange<UInt64>, IntervalSet?) =
                switch want {
                case .versions(let actor, let versions): (actor, versions, nil)
                case .sequences(let actor, let version, let sequences): (actor, version...version, sequences)
                }
            let places = shelf.places(of: actor)
            let versions = Self.versions(range, among: places)
            for version in versions.reversed() {
                var rest = IntervalSet()
                for chunk in served(places[version - 1]) {
                    if let sequences, sequences.intersection(IntervalSet(chunk.id.sequences)).isEmpty { continue }
                    guard rest.isEmpty, chunks.isEmpty || bytes + chunk.body.count <= request.byteLimit else {
                        rest.insert(chunk.id.sequences)
                        continue
                    }
                    bytes += chunk.body.count
                    chunks.append(chunk)
                }
                guard !rest.isEmpty else { continue }
                var remaining: [ReadRequest.Want] = [.sequences(actor, version: UInt64(version), rest)]
                if version > versions.lowerBound { remaining.append(.versions(actor, UInt64(versions.lowerBound)...UInt64(version - 1))) }
                return .read(chunks: chunks, empties: [], remaining: remaining + request.wants[(index + 1)...])
            }
        }
        return .read(chunks: chunks, empties: [], remaining: [])
    }

    /// A peer keeps back what is about rows that several versions wrote, and must do so here as well.
    private func served(_ place: Int) -> [Chunk] {
        guard has(place) else { return pieces[place] ?? [] }
        let version = shelf.versions[place]
        let isShared = version.rows.contains { row in shelf.histories[row].contains { $0.place != place && has($0.place) } }
        return isShared ? version.chunks.map { Chunk(id: $0.id, timestamp: $0.timestamp, body: $0.body, ties: .shared) } : version.chunks
    }
}
