import PatinaAccess
import PatinaIO
import PatinaJSON
import PatinaProtocol
import PatinaStore

/// The admin commands that inspect and repair the version bookkeeping.
extension AdminService {
    /// The timeout of a query for one version, including the wait for a reader.
    private static let timeout = Duration.seconds(30)

    // MARK: Lookups

    func syncState(in dialect: Dialect) async -> [AdminResponse] {
        guard let status = await backend.snapshot() else { return [.shuttingDown] }
        // For partial versions, Patina's dialect lists only the version, while Corrosion's lists the missing ranges.
        let ledger = dialect == .corrosion ? try? await backend.ledger() : nil
        func ranges(_ set: IntervalSet) -> JSONValue {
            .array(set.ranges.map { .members(("start", .unsigned($0.lowerBound)), ("end", .unsigned($0.upperBound))) })
        }
        var (heads, needs, partials) = ([JSONValue.Member](), [JSONValue.Member](), [JSONValue.Member]())
        for progress in status.progress {
            var (missing, parts) = (progress.needs, [JSONValue.Member]())
            for version in progress.partials {
                guard let ledger else {
                    parts.append(JSONValue.Member("\(version)", .array([])))
                    continue
                }
                missing.remove(version...version)
                guard let lacking = ledger[progress.actor]?.partials[version]?.missing, !lacking.isEmpty else { continue }
                parts.append(JSONValue.Member("\(version)", ranges(lacking)))
            }
            let actor = progress.actor.description
            heads.append(JSONValue.Member(actor, .unsigned(progress.head)))
            if !missing.isEmpty { needs.append(JSONValue.Member(actor, ranges(missing))) }
            if !parts.isEmpty { partials.append(JSONValue.Member(actor, .object(parts))) }
        }
        var members: [JSONValue.Member] = [
            .init("actor_id", .string(status.actor.description)), .init("heads", .object(heads)), .init("need", .object(needs)),
            .init("partial_need", .object(partials)), .init("last_cleared_ts", .null),
        ]
        if dialect == .patina { members.append(.init(StatusMetric.waitingForSchema.name, StatusMetric.waitingForSchema.value(status))) }
        return [.json(.object(members)), .success]
    }

    /// Uses a read connection, so that a large version does not block the writer.
    func version(_ version: UInt64, of actor: ActorID, in dialect: Dialect) async -> [AdminResponse] {
        do throws(StoreError) {
            let parts = try await rows("start_seq, end_seq, last_seq, ts FROM __corro_seq_bookkeeping", actor, version)
            if let first = parts.first {
                let received = JSONValue.array(parts.map { .array([Self.number($0[0]), Self.number($0[1])]) })
                let partial = JSONValue.members(("last_seq", Self.number(first[2])), ("seqs", received), ("ts", Self.number(first[3])))
                return [.json(.members(("partial", partial))), .success]
            }
            if let last = try await rows("max(seq) FROM crsql_changes", actor, version).first?.first, last != .null {
                return [
                    .json(.members(("current", .members(("db_version", .unsigned(version)), ("last_seq", Self.number(last)))))), .success,
                ]
            }
        } catch {
            return [.failure(error.description, code: error.code)]
        }
        guard let status = await backend.snapshot() else { return [.shuttingDown] }
        let progress = status.progress.first { $0.actor == actor }
        guard progress != nil || actor == status.actor else {
            return [
                .failure(
                    dialect == .corrosion ? "unknown actor id: \(actor.hexadecimal)" : "this node knows no version of \(actor)",
                    code: .notFound)
            ]
        }
        guard version <= progress?.head ?? 0, progress?.needs.contains(version) != true else { return [.json(.null), .success] }
        // The version was entirely overwritten, or its number was skipped. Scripts match Corrosion's misspelling.
        return [.json(.string(dialect == .corrosion ? "cleared or unkown" : "cleared")), .success]
    }

    /// - Parameter selection: what stands between SELECT and WHERE.
    private func rows(_ selection: String, _ actor: ActorID, _ version: UInt64) async throws(StoreError) -> [[Value]] {
        let statement = Statement(
            "SELECT \(selection) WHERE site_id = ?1 AND db_version = ?2",
            .positional([.blob(actor.bytes), .integer(Int64(clamping: version))]))
        let batches = try await backend.sql(for: .anonymous).query(statement, timeout: Self.timeout)
        var rows: [[Value]] = []
        while let batch = try await batches.next() { rows += batch }
        return rows
    }

    /// Timestamps are text in these tables.
    private static func number(_ value: Value) -> JSONValue {
        switch value {
        case .integer(let number): .integer(number)
        case .text(let digits): UInt64(String(decoding: digits, as: UTF8.self)).map(JSONValue.unsigned) ?? .null
        case .null, .real, .blob: .null
        }
    }

    // MARK: The node and its database

    func checkBookkeeping(in dialect: Dialect) async -> [AdminResponse] {
        await administering { node throws(StoreError) in
            let (known, stored) = try await node.ledgers()
            let differing = known.actors.filter { stored[$0] != nil && stored[$0] != known[$0] }
            let (unstored, unknown) = (known.actors.filter { stored[$0] == nil }, stored.actors.filter { known[$0] == nil })
            let isConsistent = differing.isEmpty && unstored.isEmpty && unknown.isEmpty
            func list(_ actors: [ActorID]) -> JSONValue { .array(actors.map { .string($0.description) }) }
            let report = JSONValue.members(
                ("ok", .boolean(isConsistent)), ("in_memory_actors", .integer(Int64(known.actors.count))),
                ("db_actors", .integer(Int64(stored.actors.count))), ("value_mismatch_actors", list(differing)),
                ("only_in_memory_actors", list(unstored)), ("only_in_db_actors", list(unknown)))
            let message =
                switch dialect {
                case .patina:
                    "the in-memory bookkeeping differs from the database: run `patina debug sync reconcile-gaps`, or restart the agent"
                case .corrosion:
                    "bookie mismatch: value_mismatch=\(differing.count), only_in_memory=\(unstored.count), only_in_db=\(unknown.count)"
                }
            return [.json(report), isConsistent ? .success : .failure(message, code: .commandFailed)]
        }
    }

    /// Patina does not store gaps, so there are no fragments to collapse. This instead resets the in-memory version vector to the stored
    /// one.
    func reconcileGaps(in dialect: Dialect) async -> [AdminResponse] {
        await administering { node throws(StoreError) in
            let (began, before) = (Instant.now, await node.snapshot()?.progress ?? [])
            try await node.reconcileLedger()
            let (took, after) = (Instant.now - began, await node.snapshot()?.progress ?? [])
            var gaps: [ActorID: (before: Int, after: Int)] = [:]
            for each in before where !each.needs.isEmpty { gaps[each.actor, default: (0, 0)].before = each.needs.ranges.count }
            for each in after where !each.needs.isEmpty { gaps[each.actor, default: (0, 0)].after = each.needs.ranges.count }
            let actors = gaps.sorted { $0.key < $1.key }
            switch dialect {
            case .patina:
                return actors.map { .info("gaps in the versions of \($0.key): \($0.value.before) before, \($0.value.after) now") }
                    + [.info("the in-memory version bookkeeping now matches the database"), .success]
            case .corrosion:
                let lines = actors.flatMap { actor, count -> [AdminResponse] in
                    let (name, counts) = (actor.hexadecimal, "deleted: \(count.before), inserted: \(count.after)")
                    return [
                        .info("collapsing ranges for \(name)"), .info("collapsed ranges for \(name) in \(Self.text(took)) (\(counts))"),
                    ]
                }
                return [.info("reconciling gaps for \(actors.count) actors...")] + lines + [.success]
            }
        }
    }

    /// Merges in one transaction, so that readers never see part of a version.
    func mergeBuffered(_ version: UInt64, of actor: ActorID, in dialect: Dialect) async -> [AdminResponse] {
        await administering { node throws(StoreError) in
            let began = Instant.now
            switch try await node.mergeBuffered(actor, version: version) {
            case .notBuffered:
                let advice = dialect == .patina ? ": some of its chunks are missing, or it is already merged" : ""
                return [.failure("version not fully buffered" + advice, code: .commandFailed)]
            case .waiting(let reason):
                let what = reason.map { " (\($0))" } ?? ""
                return [
                    .failure(
                        "the version stays deferred: the local schema does not accept it\(what), or its table is paused",
                        code: .commandFailed)
                ]
            case .merged(let last):
                let took = Self.text(Instant.now - began)
                let won = (try? await rows("count(*) FROM crsql_changes", actor, version).first?.first).flatMap { Self.number($0).integer }
                let count = won?.description ?? "unknown"
                guard dialect == .corrosion else {
                    return [.info("merged version \(version) of \(actor); changes that won: \(count)"), .success]
                }
                return [
                    .info("chunk 1/1: seq 0..=\(last) done in \(took) (rows impacted: \(count))"),
                    .info("finished processing buffered changes for actor \(actor.hexadecimal) version \(version) (total rows: \(count))"),
                    .success,
                ]
            }
        }
    }

    private static func text(_ duration: Duration) -> String { "\(Double(duration.nanoseconds / 1_000) / 1_000)ms" }
}
