import Glibc
import PatinaAccess
import PatinaIO
import PatinaPostgres
import PatinaProtocol
import PatinaServices
import PatinaTracing

/// The input of one Prometheus scrape: the node's snapshot, the agent's own values, and the series whose label values are bounded.
struct Scrape: Sendable {
    var status: TelemetrySnapshot
    /// Named by label value; empty if per-table metrics are disabled.
    var tables: [DatabaseStatistics.Table] = []
    /// The total of all tables since startup, including dropped ones.
    var conflicts: UInt64 = 0
    /// Replication lag by the label value of the region of origin.
    var lags: [(region: String, median: Duration, percentile99: Duration)] = []
    var lagTotals: [(name: String, item: LagTotal)] = []
    /// Seconds until each certificate expires, by its use.
    var certificates: [(use: String, seconds: Int)] = []
    /// The same for the first CA in each certificate's chain to expire.
    var certificateCAs: [(use: String, seconds: Int)] = []
    /// Bytes, by the name of the budget.
    var memoryLimits: [(budget: String, bytes: Int)] = []
    var process: ProcessMetrics?
    /// Nil if container registration is not configured.
    var containers: ContainerStatus?
    /// Nil if the PostgreSQL port is not configured.
    var postgres: PostgresStatistics.Snapshot?
    /// Nil if tracing is off.
    var spans: SpanQueue.Counters?

    var metrics: NodeMetrics { status.metrics ?? NodeMetrics() }
    var database: DatabaseStatistics { status.database ?? DatabaseStatistics() }
    var ownHost: HostReport? { status.hosts.first(where: \.isSelf) }
    /// The health report that this node sends to other members.
    var condition: NodeHealth? { ownHost?.condition }

    /// The same value as in `patina status`. Gaps alone would be 0 while sync is fetching versions beyond the local heads, as on a new
    /// node.
    var missingVersions: UInt64 { max(UInt64(clamping: status.gaps), condition.map { $0.behind > .zero ? $0.missingVersions : 0 } ?? 0) }

    var others: [Member] { status.members.filter { $0.record.actor != status.actor } }
}

/// Bounds the cardinality of a label: the first `limit` values keep their names, and the rest become `other`. A value keeps its name as
/// long as it exists, so that counters do not move between series.
struct BoundedLabel: Sendable {
    static let other = "other"

    let limit: Int
    private var named: Set<String> = []

    init(limit: Int) { self.limit = limit }

    /// - Parameter join: merges an item into another with the same label.
    /// - Returns: one item per label, sorted by label.
    mutating func group<Item>(_ items: [(name: String, item: Item)], join: (inout Item, Item) -> Void) -> [(name: String, item: Item)] {
        named.formIntersection(items.map(\.name))
        var groups: [String: Item] = [:]
        for (name, item) in items {
            if named.count < limit { named.insert(name) }
            let label = named.contains(name) ? name : Self.other
            if var known = groups[label] {
                join(&known, item)
                groups[label] = known
            } else {
                groups[label] = item
            }
        }
        return groups.map { (name: $0.key, item: $0.value) }.sorted { $0.name < $1.name }
    }
}

/// A monotonic sum of counters that can disappear. Prometheus would treat a decrease as a restart, and count the whole sum again.
struct MonotonicSum: Sendable {
    private var last: [String: UInt64] = [:]
    private var sum: UInt64 = 0

    /// - Parameter counters: all current counters. One that has decreased was reset.
    mutating func total(_ counters: [(name: String, value: UInt64)]) -> UInt64 {
        let present = Dictionary(counters, uniquingKeysWith: &+)
        for (name, value) in present {
            let before = last[name] ?? 0
            sum &+= value >= before ? value - before : value
        }
        last = present
        return sum
    }
}

/// Bounds the labels whose values users choose: table and region names.
struct ScrapeLabels: Sendable {
    var tables = BoundedLabel(limit: 200)
    var regions = BoundedLabel(limit: 48)

    mutating func bounded(_ all: [DatabaseStatistics.Table]) -> [DatabaseStatistics.Table] {
        tables.group(all.map { ($0.name, $0) }) { sum, table in
            sum.rows = sum.rows.flatMap { rows in table.rows.map { rows + $0 } }
            sum.bytes = sum.bytes.flatMap { bytes in table.bytes.map { bytes + $0 } }
            sum.changes += table.changes
            sum.localCells += table.localCells
            sum.remoteCells += table.remoteCells
        }.map { name, table in
            var table = table
            table.name = name
            return table
        }
    }

    /// This assigns the region labels for the quantiles too, because every region with quantiles has a total.
    mutating func bounded(_ totals: [String: LagTotal]) -> [(name: String, item: LagTotal)] {
        regions.group(totals.sorted { $0.key < $1.key }.map { ($0.key.isEmpty ? "none" : $0.key, $0.value) }) { $0.add($1) }
    }

    /// Quantiles cannot be summed, so regions that share a label report the slowest.
    func bounded(_ lags: [ArrivalLag]) -> [(region: String, median: Duration, percentile99: Duration)] {
        let named = lags.compactMap { lag -> (name: String, item: ArrivalLag)? in
            if case .region(let name) = lag.origin { (name.isEmpty ? "none" : name, lag) } else { nil }
        }
        // A copy, so that an idle region does not lose the label of its total.
        var regions = regions
        return regions.group(named) { slowest, lag in
            (slowest.median, slowest.percentile99) = (max(slowest.median, lag.median), max(slowest.percentile99, lag.percentile99))
        }.map { ($0.name, $0.item.median, $0.item.percentile99) }
    }
}

/// The CPU, memory and descriptor usage of this process, read from `/proc`.
struct ProcessMetrics: Sendable {
    var processorSeconds = 0.0
    var residentBytes = 0
    var virtualBytes = 0
    var threads = 0
    var descriptorLimit = 0
    /// Nil if no descriptor is left to list them with.
    var descriptors: Int?
    /// Seconds since 1970.
    var started = 0.0

    /// Computed once, so that it does not move when the wall clock is set.
    private static let start: Double? = {
        guard let ticks = field(22, of: fields) else { return nil }
        var sinceBoot = timespec()
        clock_gettime(CLOCK_BOOTTIME, &sinceBoot)
        let age = Double(sinceBoot.tv_sec) + Double(sinceBoot.tv_nsec) / 1e9 - Double(ticks) / Double(sysconf(Int32(_SC_CLK_TCK)))
        return (Double(unixMilliseconds()) / 1_000 - age).rounded()
    }()

    /// The fields of proc_pid_stat(5) after the process name, which may contain spaces.
    private static var fields: [Substring] {
        guard let text = try? Files.text("/proc/self/stat"), let name = text.lastIndex(of: ")") else { return [] }
        return text[text.index(after: name)...].split(separator: " ")
    }

    private static func field(_ number: Int, of fields: [Substring]) -> Int? { fields.dropFirst(number - 3).first.flatMap { Int($0) } }

    /// Nil without `/proc`.
    static func read() -> ProcessMetrics? {
        let fields = fields
        guard let user = field(14, of: fields), let system = field(15, of: fields), let threads = field(20, of: fields),
            let virtual = field(23, of: fields), let pages = field(24, of: fields), let start
        else { return nil }
        return ProcessMetrics(
            processorSeconds: Double(user + system) / Double(sysconf(Int32(_SC_CLK_TCK))),
            residentBytes: pages * sysconf(Int32(_SC_PAGESIZE)), virtualBytes: virtual, threads: threads, descriptorLimit: OpenFiles.limit,
            // The listing includes the descriptor used to read it.
            descriptors: (try? Files.list("/proc/self/fd")).map { $0.count - 1 }, started: start)
    }
}
