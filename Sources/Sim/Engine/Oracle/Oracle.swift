import PatinaProtocol

/// A simple, slow reference model of what every node's tables must contain.
///
/// It was written from `docs/internals/merging.md` and `Sources/Store/merge-rules.md` alone, and shares only the value and ID types with
/// the store. A node's rows are a function of the versions that it has. How versions are split, transmitted or duplicated is not modelled.
///
/// Also not modelled: triggers, cascades, CHECK constraints, schema changes, text that SQLite converts to numbers, and keys that SQLite
/// considers equal although their bytes differ (1 and 1.0 in a column without affinity).
public struct Oracle {
    public let tables: [OracleTable]
    /// The actor ID of each node. Nodes and writers are identified by their index in this array.
    public let actors: [ActorID]
    /// Versions by writer; version 1 first.
    public private(set) var versions: [[OracleVersion]]
    /// The tables in which the latest write wins, by index.
    package var latestWriteWins: Set<Int> = []
    /// The writer's time for the next transaction, in nanoseconds since 1970. Only those tables use it.
    package var now: Int64 = 0
    private var rule: OracleRule
    private var nodes: [Node]

    private struct Node {
        /// The rows that the node knows, in the order in which it learned of them.
        var names: [OracleRowName] = []
        var history: [OracleRowName: [OracleEvent]] = [:]
        var seen: [Set<UInt64>]
    }

    public init(tables: [OracleTable], actors: [ActorID]) { self.init(tables: tables, actors: actors, mutation: nil) }

    /// - Parameter mutation: a bug to inject, for tests that verify that a comparison with the oracle can fail.
    package init(tables: [OracleTable], actors: [ActorID], mutation: OracleMutation?) {
        self.tables = tables
        self.actors = actors
        versions = actors.map { _ in [] }
        rule = OracleRule(ranks: actors.map { actor in actors.count { $0 < actor } }, mutation: mutation)
        nodes = actors.map { _ in Node(seen: actors.map { _ in [] }) }
    }

    /// Runs a transaction on a node. If a statement fails, the transaction has no effect.
    ///
    /// - Returns: the new version, or nil if nothing changed.
    @discardableResult
    public mutating func transact(node: Int, _ statements: [OracleStatement]) throws(OracleRefusal) -> OracleVersion? {
        let number = UInt64(versions[node].count) + 1
        let before = self
        var transaction = OracleTransaction(
            tables: tables, writer: node, version: number, mutation: rule.mutation, committed: { before.row($0, at: node) },
            known: { table in before.nodes[node].names.filter { $0.table == table } })
        transaction.stamping = (latestWriteWins, UInt64(now / 1_000_000 * 1_024 + now / 1_000 % 1_000))
        do throws(OracleRefusal) {
            for statement in statements { try transaction.run(statement) }
        } catch {
            if rule.mutation == .failureCounts { append(OracleVersion(writer: node, version: number, events: []), node) }
            throw error
        }
        let version = OracleVersion(writer: node, version: number, events: transaction.events())
        guard !version.events.isEmpty else { return nil }
        append(version, node)
        return version
    }

    private mutating func append(_ version: OracleVersion, _ node: Int) {
        versions[node].append(version)
        complete(node: node, writer: node, version: version.version)
    }

    /// Merges a complete version into a node. This is idempotent.
    public mutating func complete(node: Int, writer: Int, version: UInt64) {
        guard nodes[node].seen[writer].insert(version).inserted else { return }
        for event in versions[writer][Int(version) - 1].events {
            if nodes[node].history[event.row] == nil { nodes[node].names.append(event.row) }
            nodes[node].history[event.row, default: []].append(event)
        }
    }

    /// Whether a node has the version.
    public func has(node: Int, _ version: OracleVersion) -> Bool { nodes[node].seen[version.writer].contains(version.version) }

    /// The expected state of a row on a node.
    public func row(_ name: OracleRowName, at node: Int) -> OracleRow {
        rule.row(from: (nodes[node].history[name] ?? [])[...], columns: tables[name.table].columns.count)
    }

    /// All rows that a node knows, including deleted ones, sorted by table and key.
    public func rows(at node: Int) -> [(name: OracleRowName, row: OracleRow)] {
        nodes[node].names.sorted(by: OracleRowName.scanOrder).map { ($0, row($0, at: node)) }
    }

    /// Whether the node has every version that was written.
    public func isCurrent(node: Int) -> Bool { versions.indices.allSatisfy { nodes[node].seen[$0].count == versions[$0].count } }
}

/// The net changes of one committed transaction.
public struct OracleVersion: Hashable, Sendable {
    /// Index among the oracle's actors.
    public var writer: Int
    public var version: UInt64
    public var events: [OracleEvent]

    /// The last sequence number that is still in use.
    public var lastSequence: UInt64 {
        var last: UInt64 = 0
        for event in self.events {
            for cell in event.cells { last = max(last, cell.sequence) }
            last = max(last, event.sentinel ?? 0)
        }
        return last
    }
}
