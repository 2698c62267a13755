import PatinaProtocol

/// A stand-in for SQLite in very large simulations. It stores no rows, only one bit for each version in the `SharedVersionLog`, and
/// survives restarts like a database.
///
/// It differs from a real store in two ways. It never decodes a chunk that it receives, and it serves each version as originally written,
/// whereas a real store omits cells that were overwritten since.
final class LightStore {
    let versionLog: SharedVersionLog
    /// The number of times it was opened.
    var generation: UInt64 = 0
    private(set) var members: [MemberRecord] = []
    /// One bit for each version after the preloaded ones. The last word is never 0, so equal sets have equal arrays.
    @exclusivity(unchecked) private(set) var bits: [UInt64] = []
    /// The chunks of partially received versions, by position in the shared log.
    @exclusivity(unchecked) private(set) var pieces: [Int: [Chunk]] = [:]
    @exclusivity(unchecked) var clock = HybridClock()

    init(versionLog: SharedVersionLog) { self.versionLog = versionLog }

    func has(_ place: Int) -> Bool {
        let bit = place - versionLog.preloaded
        return bit < 0 || (bit / 64 < bits.count && bits[bit / 64] >> UInt64(bit % 64) & 1 == 1)
    }

    /// Marks a new version as complete.
    func keep(_ place: Int) {
        let bit = place - versionLog.preloaded
        while bits.count <= bit / 64 { bits.append(0) }
        bits[bit / 64] |= 1 << UInt64(bit % 64)
        if !pieces.isEmpty { pieces[place] = nil }
    }

    /// Scans the whole shared log. The ledger is not cached, because the node already has one and a second would double the memory of a
    /// run.
    func makeLedger() -> VersionLedger {
        var ledger = versionLog.preloadedLedger
        for place in versionLog.preloaded..<versionLog.versions.count where has(place) {
            let id = versionLog.versions[place].chunks[0].id
            ledger.apply(.completed(id.actor, versions: id.version...id.version))
        }
        for place in pieces.keys.sorted() {
            for chunk in pieces[place] ?? [] { ledger.apply(.buffered(chunk.id)) }
        }
        return ledger
    }

    /// - Parameter wall: the host's wall clock, in nanoseconds since 1970.
    func perform(_ task: StoreTask, wall: Int64) -> StoreReply {
        switch task {
        case .apply(let chunks, let empties): return apply(chunks, empties, wall: wall)
        case .read(let request): return read(request)
        // This node's own audit finds no table. A peer's audit gets the answer of a release without audits.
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
            guard let place = versionLog.place(of: id) else { return .failed(reason: "no node has written \(id)") }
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
            let places = versionLog.places(of: empty.actor)
            let lacking = Self.versions(empty.versions, among: places).filter { !has(places[$0 - 1]) }
            guard let first = lacking.first, let last = lacking.last else { continue }
            for version in lacking { keep(places[version - 1]) }
            changes.append(.completed(empty.actor, versions: UInt64(first)...UInt64(last)))
        }
        return .applied(changes: changes, refused: [])
    }

    /// The versions in a range that exist.
    private static func versions(_ range: ClosedRange<UInt64>, among places: [Int]) -> Range<Int> {
        let end = Int(min(range.upperBound, UInt64(places.count))) + 1
        return min(max(1, Int(clamping: range.lowerBound)), end)..<end
    }

    // MARK: Serving

    private func read(_ request: ReadRequest) -> StoreReply {
        guard !request.selectsBuiltIns else { return .read(chunks: [], empties: [], remaining: []) }
        var chunks: [Chunk] = []
        var bytes = 0
        for (index, want) in request.wants.enumerated() {
            let (actor, range, sequences): (ActorID, ClosedRange<UInt64>, IntervalSet?) =
                switch want {
                case .versions(let actor, let versions): (actor, versions, nil)
                case .sequences(let actor, let version, let sequences): (actor, version...version, sequences)
                }
            let places = versionLog.places(of: actor)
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

    /// Marks chunks whose rows other versions also wrote, as a real store does, so that the receiver can withhold them.
    private func served(_ place: Int) -> [Chunk] {
        guard has(place) else { return pieces[place] ?? [] }
        let version = versionLog.versions[place]
        let isShared = version.rows.contains { row in versionLog.histories[row].contains { $0.place != place && has($0.place) } }
        return isShared ? version.chunks.map { Chunk(id: $0.id, timestamp: $0.timestamp, body: $0.body, ties: .shared) } : version.chunks
    }
}
