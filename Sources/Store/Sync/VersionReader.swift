import PatinaCore

/// Rebuilds the chunks of stored versions for peers that lack them. It works on any connection, inside one read transaction.
struct VersionReader {
    let clocks: ClockTables
    let limits: Limits
    /// True on a reading connection, which must first load the writer's unflushed clocks.
    var refreshesClocks = false
    /// The `PostponedRanges`. The node advertises these versions although the database may not list them yet.
    var postponed: UnwrittenRanges.Versions = []
    /// The most rows of large versions that one request examines, plus one page. This bounds the time spent on overwritten rows.
    var rowLimit = 65_536

    private var connection: Connection { clocks.connection }
    private var sites: SiteTable { clocks.sites }

    /// The most versions that one request examines. This bounds the time spent on a long history of overwritten versions.
    private static let versionLimit = 4_096

    /// The response that is being built.
    private struct Answer {
        var chunks: [Chunk] = []
        var empties: [EmptyVersions] = []
        var bytes = 0
        let byteLimit: Int
        var versionsLeft = VersionReader.versionLimit
        var rowsLeft: Int
        /// False when the database has no thin version, so that no version needs that lookup.
        let hasThinVersions: Bool
        /// Set if the request selects the versions of built-in tables.
        var builtIns: BuiltInDependencies?

        /// Takes a chunk if it fits, or if it is the first.
        mutating func take(_ chunk: Chunk) -> Bool {
            guard chunks.isEmpty || bytes + chunk.body.count <= byteLimit else { return false }
            bytes += chunk.body.count
            chunks.append(chunk)
            return true
        }

        mutating func takeEmpty(_ actor: ActorID, _ versions: ClosedRange<UInt64>) {
            if let last = empties.last, last.actor == actor, last.versions.lowerBound == versions.upperBound + 1 {
                empties[empties.count - 1].versions = versions.lowerBound...last.versions.upperBound
            } else {
                empties.append(EmptyVersions(actor: actor, versions: versions))
            }
        }
    }

    func read(_ request: ReadRequest) throws(StoreError) -> StoreReply {
        try connection.statement(.beginReading).run()
        defer { connection.rollBack() }
        return try answer(request)
    }

    /// Reads the rows that an audit asks for, in one read transaction.
    func audit(_ task: AuditTask) throws(StoreError) -> AuditResult {
        try connection.statement(.beginReading).run()
        defer { connection.rollBack() }
        return try answer(task)
    }

    /// Like `audit`, inside an open read transaction.
    func answer(_ task: AuditTask) throws(StoreError) -> AuditResult {
        try refreshClocksIfNeeded()
        return try RowAuditor(clocks: clocks).answer(task, byteLimit: AuditTask.answerBytes)
    }

    private func refreshClocksIfNeeded() throws(StoreError) {
        guard refreshesClocks else { return }
        try clocks.refresh(fromStart: false)
        try clocks.catalog.readWhatIsHeld(connection)
    }

    /// Like `read`, inside an open read transaction.
    func answer(_ request: ReadRequest) throws(StoreError) -> StoreReply {
        try refreshClocksIfNeeded()
        var answer = Answer(byteLimit: request.byteLimit, rowsLeft: rowLimit, hasThinVersions: try ThinVersions.areThere(connection))
        if request.selectsBuiltIns { answer.builtIns = BuiltInDependencies(clocks) }
        var remaining: [ReadRequest.Want] = []
        for (index, want) in request.wants.enumerated() {
            let rest: [ReadRequest.Want]
            switch want {
            case .versions(let actor, let versions) where request.selectsBuiltIns: rest = try serveBuiltIns(actor, versions, into: &answer)
            case .versions(let actor, let versions): rest = try serve(actor, versions, into: &answer)
            case .sequences(let actor, let version, let sequences): rest = try serve(actor, version, sequences, into: &answer)
            }
            if !rest.isEmpty {
                remaining = rest + request.wants[(index + 1)...]
                break
            }
        }
        if clocks.catalog.hasPauses { PauseMark.add(to: &answer.chunks, of: try PauseSwitches.read(connection, clocks.catalog)) }
        return .read(chunks: answer.chunks, empties: answer.empties, remaining: remaining)
    }

    // MARK: Ranges of versions

    /// Serves a range from its highest version down. Returns what did not fit.
    private func serve(_ actor: ActorID, _ versions: ClosedRange<UInt64>, into answer: inout Answer) throws(StoreError) -> [ReadRequest
        .Want]
    {
        guard let site = sites.ordinal(of: actor) else { return [] }
        let low = max(versions.lowerBound, 1)
        let high = min(versions.upperBound, Bookkeeping.lastVersion)
        guard low <= high else { return [] }
        var complete = try Bookkeeping.readComplete(connection, site: site, within: low...high)
        let partials = try partialVersions(site, low...high)
        if var unwritten = postponed(of: site)?.intersection(IntervalSet(low...high)) {
            for version in partials { unwritten.remove(version...version) }
            complete.insert(unwritten)
        }
        // Both lists are ascending and disjoint, and are walked from their ends.
        var (range, partial) = (complete.ranges.count - 1, partials.count - 1)
        while range >= 0 || partial >= 0 {
            if partial >= 0, range < 0 || partials[partial] > complete.ranges[range].upperBound {
                let rest = try servePieces(actor, site, partials[partial], of: nil, into: &answer)
                if !rest.isEmpty { return rest + wants(actor, low, below: partials[partial]) }
                partial -= 1
            } else {
                if let rest = try serveComplete(actor, site, complete.ranges[range], from: low, into: &answer) { return rest }
                range -= 1
            }
        }
        return []
    }

    private func postponed(of site: Int) -> IntervalSet? { postponed.first { $0.site == site }?.versions }

    private func wants(_ actor: ActorID, _ low: UInt64, below version: UInt64) -> [ReadRequest.Want] {
        version > low ? [.versions(actor, low...(version - 1))] : []
    }

    private func partialVersions(_ site: Int, _ versions: ClosedRange<UInt64>) throws(StoreError) -> [UInt64] {
        let statement = try connection.statement(.partialVersions)
        try statement.bind(1, site)
        try statement.bind(2, versions.lowerBound)
        try statement.bind(3, versions.upperBound)
        var result: [UInt64] = []
        while try statement.step() { result.append(statement.unsigned(0)) }
        return result
    }

    /// Serves a range of complete versions. Returns nil when all of it fitted.
    private func serveComplete(
        _ actor: ActorID, _ site: Int, _ range: ClosedRange<UInt64>, from low: UInt64, into answer: inout Answer
    ) throws(StoreError) -> [ReadRequest.Want]? {
        let statement = try connection.statement(.versionsInRange)
        try statement.bind(1, Bookkeeping.versionID(site, range.lowerBound))
        try statement.bind(2, Bookkeeping.versionID(site, range.upperBound))
        defer { statement.reset() }
        // The lowest version that has been served.
        var done = range.upperBound + 1
        while try statement.step() {
            let version = Bookkeeping.version(ofID: statement.integer(0))
            if version + 1 < done { answer.takeEmpty(actor, (version + 1)...(done - 1)) }
            done = version + 1
            guard answer.versionsLeft > 0 else { return [.versions(actor, low...version)] }
            answer.versionsLeft -= 1
            let stored = StoredVersion(
                actor: actor, site: site, version: version, timestamp: HybridTimestamp(ntp64: statement.unsigned(1)),
                lastSequence: statement.unsigned(2), keys: statement.blob(3))
            let rest = try serve(stored, only: nil, into: &answer)
            if !rest.isEmpty { return rest + wants(actor, low, below: version) }
            done = version
        }
        if done > range.lowerBound { answer.takeEmpty(actor, range.lowerBound...(done - 1)) }
        return nil
    }

    /// Serves the versions of a range that wrote only to built-in tables, and names those that wrote to other tables too, and those that
    /// these may have overwritten. Returns what did not fit.
    private func serveBuiltIns(_ actor: ActorID, _ versions: ClosedRange<UInt64>, into answer: inout Answer) throws(StoreError)
        -> [ReadRequest.Want]
    {
        let (low, high) = (max(versions.lowerBound, 1), min(versions.upperBound, Bookkeeping.lastVersion))
        guard let builtIns = answer.builtIns?.tables, let site = sites.ordinal(of: actor), low <= high else { return [] }
        let records = clocks.catalog.table(named: ClusterRecord.table).map { [$0.id] }
        let statement = try connection.statement(.versionsInRange)
        try statement.bind(1, Bookkeeping.versionID(site, low))
        try statement.bind(2, Bookkeeping.versionID(site, high))
        defer { statement.reset() }
        while try statement.step() {
            let (version, keys) = (Bookkeeping.version(ofID: statement.integer(0)), statement.blob(3))
            guard answer.versionsLeft > 0, answer.rowsLeft > 0 else { return [.versions(actor, low...version)] }
            answer.rowsLeft -= 1
            // An ordinary request reports a damaged list.
            guard let tables = try? KeyList.tables(keys, in: clocks.catalog), tables == records || tables.contains(where: builtIns.contains)
            else { continue }
            answer.versionsLeft -= 1
            let stored = StoredVersion(
                actor: actor, site: site, version: version, timestamp: HybridTimestamp(ntp64: statement.unsigned(1)),
                lastSequence: statement.unsigned(2), keys: keys)
            guard let name = ChunkID(actor: actor, version: version, sequences: 0...0, lastSequence: stored.lastSequence) else { continue }
            if tables == records {
                guard try serveRecords(stored, into: &answer) else { return [.versions(actor, low...version)] }
            } else if tables.allSatisfy(builtIns.contains) {
                let count = answer.chunks.count
                let rest = try serve(stored, only: nil, into: &answer)
                let isReduced = !rest.isEmpty || answer.chunks[count...].contains { $0.ties == .reduced }
                if isReduced, let needs = try answer.builtIns?.needs(of: stored) {
                    answer.chunks += needs.map { Chunk(id: name, timestamp: $0.timestamp, body: [], ties: .reduced) }
                }
                if !rest.isEmpty { return rest + wants(actor, low, below: version) }
            } else {
                let names = try answer.builtIns?.names(ofMixed: stored) ?? []
                answer.chunks += names.map { Chunk(id: name, timestamp: $0.timestamp, body: []) }
            }
        }
        return []
    }

    /// Serves a version of cluster records, such as a revocation, unless it changes the schema: a drop must not overtake the copy of its
    /// rows. Returns false if the response is full.
    private func serveRecords(_ stored: StoredVersion, into answer: inout Answer) throws(StoreError) -> Bool {
        guard answer.bytes < answer.byteLimit || answer.chunks.isEmpty else { return false }
        var own = Answer(byteLimit: limits.syncRequestBytes, rowsLeft: rowLimit, hasThinVersions: answer.hasThinVersions)
        guard try serve(stored, only: nil, into: &own).isEmpty, !own.chunks.contains(where: \.hasSchemaRecords) else { return true }
        answer.chunks += own.chunks
        answer.bytes += own.bytes
        return true
    }

    // MARK: Sequence numbers of one version

    private func serve(
        _ actor: ActorID, _ version: UInt64, _ sequences: IntervalSet, into answer: inout Answer
    ) throws(StoreError) -> [ReadRequest.Want] {
        guard let site = sites.ordinal(of: actor), (1...Bookkeeping.lastVersion).contains(version) else { return [] }
        if let stored = try Bookkeeping.readVersion(connection, site: site, version, actor: actor) {
            return try serve(stored, only: sequences, into: &answer)
        }
        let isWritten = try Bookkeeping.readComplete(connection, site: site, within: version...version).contains(version)
        if isWritten || postponed(of: site)?.contains(version) == true {
            answer.takeEmpty(actor, version...version)
            return []
        }
        return try servePieces(actor, site, version, of: sequences, into: &answer)
    }

    /// Serves the buffered chunks of a partial version unchanged.
    private func servePieces(
        _ actor: ActorID, _ site: Int, _ version: UInt64, of sequences: IntervalSet?, into answer: inout Answer
    ) throws(StoreError) -> [ReadRequest.Want] {
        let chunks = try Bookkeeping.readChunks(connection, site: site, actor: actor, version...version, withBodies: true)
        var rest = IntervalSet()
        for chunk in chunks {
            if let sequences, sequences.intersection(IntervalSet(chunk.id.sequences)).isEmpty { continue }
            if !rest.isEmpty || !answer.take(chunk) { rest.insert(chunk.id.sequences) }
        }
        return rest.isEmpty ? [] : [.sequences(actor, version: version, rest)]
    }

    /// Serves the cells of a complete version that have not been overwritten.
    private func serve(_ stored: StoredVersion, only sequences: IntervalSet?, into answer: inout Answer) throws(StoreError) -> [ReadRequest
        .Want]
    {
        // Other nodes can serve it, and this one can once the table is restored.
        if clocks.catalog.listsLost(stored.keys) { return [] }
        let thin = answer.hasThinVersions ? try ThinVersions(connection, site: stored.site, stored.version) : .none
        if KeyPages.isHead(stored.keys) { return try servePages(stored, only: sequences, thin, into: &answer) }
        let rows = try VersionRows(stored, clocks: clocks, thin: thin)
        guard !rows.isEmpty else {
            answer.takeEmpty(stored.actor, stored.version...stored.version)
            return []
        }
        let all = IntervalSet(0...stored.lastSequence)
        let wanted = sequences.map { $0.intersection(all) } ?? all
        var rest = IntervalSet()
        for range in wanted.ranges {
            guard rest.isEmpty else {
                rest.insert(range)
                continue
            }
            func take(_ chunk: Chunk) -> Bool {
                guard !answer.take(chunk) else { return true }
                rest.insert(chunk.id.sequences.lowerBound...range.upperBound)
                return false
            }
            var cutter = cutter(for: stored, from: range.lowerBound, omitted: rows.omitted)
            (cutter.ties, cutter.lacksInserts) = (rows.ties, rows.lacksInserts)
            guard try rows.add(range, to: &cutter, take) else { continue }
            cutter.finish(at: range.upperBound)
            _ = cutter.takeChunks().allSatisfy(take)
        }
        return rest.isEmpty ? [] : [.sequences(stored.actor, version: stored.version, rest)]
    }

    private func cutter(for stored: StoredVersion, from first: UInt64, omitted: [Changeset.Table]) -> ChunkCutter {
        var cutter = ChunkCutter(
            actor: stored.actor, version: stored.version, timestamp: stored.timestamp, lastSequence: stored.lastSequence, from: first,
            chunkBytes: limits.chunkBytes)
        cutter.omitted = omitted
        return cutter
    }

    /// Serves a paged version page by page. The cost depends only on the returned rows and on the overwritten rows between them.
    private func servePages(
        _ stored: StoredVersion, only sequences: IntervalSet?, _ thin: ThinVersions, into answer: inout Answer
    ) throws(StoreError) -> [ReadRequest.Want] {
        let held = try HeldRows(clocks: clocks).read(site: stored.site, version: stored.version)
        let all = IntervalSet(0...stored.lastSequence)
        let wanted = sequences.map { $0.intersection(all) } ?? all
        let omitted: [Changeset.Table]
        do { omitted = try thin.omitted(stored, in: clocks.catalog) } catch {
            throw .corrupt(
                message: "\(connection.name): the key list of version \(stored.version) of \(stored.actor) is damaged: \(error.reason)")
        }
        var rest = IntervalSet()
        // No chunk is produced until a row is found, because a fully overwritten version is served as empty.
        var isEmpty = omitted.isEmpty && wanted == all
        for range in wanted.ranges {
            guard rest.isEmpty else {
                rest.insert(range)
                continue
            }
            func take(_ chunk: Chunk) -> Bool {
                guard !answer.take(chunk) else { return true }
                rest.insert(chunk.id.sequences.lowerBound...range.upperBound)
                return false
            }
            var cutter = cutter(for: stored, from: range.lowerBound, omitted: omitted)
            var next = range.lowerBound
            var isStopped = false
            while next <= range.upperBound, !isStopped, let page = try KeyPages.page(connection, stored, holding: next) {
                if answer.rowsLeft <= 0, next > range.lowerBound {
                    isEmpty = false
                    rest.insert(next...range.upperBound)
                    break
                }
                answer.rowsLeft -= KeyPages.pageRows
                var part = stored
                part.keys = page.keys
                let rows = try VersionRows(part, clocks: clocks, thin: nil, within: page.sequences, held: held)
                if !rows.isEmpty { isEmpty = false }
                (cutter.ties, cutter.lacksInserts) = (rows.ties, rows.lacksInserts)
                isStopped = try !rows.add(page.sequences.clamped(to: range), to: &cutter, take)
                next = page.sequences.upperBound + 1
            }
            if isStopped || isEmpty { continue }
            cutter.finish(at: rest.isEmpty ? range.upperBound : next - 1)
            _ = cutter.takeChunks().allSatisfy(take)
        }
        if isEmpty { answer.takeEmpty(stored.actor, stored.version...stored.version) }
        return rest.isEmpty ? [] : [.sequences(stored.actor, version: stored.version, rest)]
    }
}

extension Chunk {
    fileprivate var hasSchemaRecords: Bool {
        (try? ChangesetCodec.decode(body))?.rows.contains { row in
            if case .text(let kind)? = (try? PackedKey.decode(row.key))?.first { kind.starts(with: "schema".utf8) } else { true }
        } ?? true
    }
}
