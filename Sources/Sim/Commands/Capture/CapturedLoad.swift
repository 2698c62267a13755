import PatinaDiscovery
import PatinaHost
import PatinaProtocol
import PatinaSimScenario
import PatinaStore
import PatinaTOML

/// The tables of an observed cluster, their initial rows and the workloads that write them.
struct CapturedLoad {
    /// The initial rows are scaled down so that all stores together merge this many rows, and all nodes receive this many bytes.
    private static let rowBudget = 60_000.0
    private static let byteBudget = 48e6
    /// The rows of a table that has updates or deletes, however much it is scaled down.
    private static let leastRows = 50.0
    /// Bounds the further rows that a shrinking table gets for its deletes, at 200 bytes per row besides its values.
    private static let reserveBytes = 2e6
    /// Rows that are written with this many bytes need a column that workloads fill with bytes.
    private static let largeRowBytes = 64.0
    /// The load lasts as long as this many deliveries take, within `loadSeconds`.
    private static let deliveries = 3e6
    private static let loadSeconds = 15.0...80
    /// The most instances that a simulated host registers at the start.
    private static let instanceLimit = 20
    private static let (serviceTable, keyTable) = (ServiceTables.names[0], BuiltInTable.keyValues.name)

    /// Writes of one kind to one table, per second.
    struct Stream {
        var table: String
        var operation: WriteProfile.Operation
        /// Nil for all hosts.
        var region: Int?
        var transactions = 0.0
        var rows = 0.0
        var cells = 0.0
        var bytes = 0.0

        mutating func add(_ other: Stream) {
            (transactions, rows) = (transactions + other.transactions, rows + other.rows)
            (cells, bytes) = (cells + other.cells, bytes + other.bytes)
        }
    }

    /// The busiest first.
    private(set) var streams: [Stream] = []
    /// Those of `streams` whose table is not in the scenario.
    private(set) var unassigned: [Stream] = []
    /// `streams` as the workloads write them, at the same total rate.
    private var modelled: [Stream] = []
    private var (keyCount, instancesPerHost) = (0, 0)
    private(set) var schema = ""
    private(set) var tableNames: [String] = []
    /// The largest first.
    private(set) var initialRows: [InitialRows] = []
    private(set) var guesses: [String] = []
    private var shapes = SortedDictionary<String, WorkloadTable>()
    private let network: CapturedNetwork

    var transactionsPerSecond: Double { streams.reduce(0) { $0 + $1.transactions } }

    /// How long the workloads run.
    var seconds: Int {
        let wanted = Self.deliveries / max(1, transactionsPerSecond * Double(network.hosts))
        return Int(min(max(wanted, Self.loadSeconds.lowerBound), Self.loadSeconds.upperBound))
    }

    /// - Parameter stores: the number of nodes that will run SQLite.
    /// - Parameter shared: the scenario's shared schema. Services and keys then go through the agents' own interfaces.
    init(_ observation: ClusterObservation, _ network: CapturedNetwork, stores: Int, shared: DeclaredSchema? = nil) {
        self.network = network
        findStreams(observation)
        defineTables(observation, shared)
        assignStreams(hasAgents: shared != nil)
        if shared != nil { countServicesAndKeys(observation) }
        chooseInitialRows(observation, stores: stores)
        if shared == nil, streams.contains(where: { [Self.keyTable, Self.serviceTable].contains($0.table) }) {
            guesses.append("Without the shared schema, services and keys are written like ordinary tables.")
        }
        if streams.isEmpty { guesses.append("The cluster wrote nothing during the window, so there is no [[workload]].") }
    }

    private mutating func findStreams(_ observation: ClusterObservation) {
        let counted = observation.writes.streams.values.reduce(0.0) { $0 + Double($1.transactions) / 1_000 }
        let scale = (1 + Double(observation.writes.skipped) / max(1, counted)) / (Figure.milliseconds(observation.window) / 1_000)
        if observation.writes.skipped > 0 {
            guesses.append("The agent only counted \(observation.writes.skipped) transactions. They are assumed to resemble the others.")
        }
        streams = Self.merged(
            observation.writes.streams.map { key, totals in
                // A stream that occurs only in the later chunks of large transactions has no transactions of its own.
                Stream(
                    table: key.table, operation: key.operation, region: network.regions.count > 1 ? network.region(of: key.region) : nil,
                    transactions: Double(totals.transactions == 0 ? 1_000 : totals.transactions) / 1_000 * scale,
                    rows: Double(max(1, totals.rows)) * scale, cells: Double(totals.cells) * scale, bytes: Double(totals.bytes) * scale)
            })
    }

    /// Combines the streams of the same table, operation and region, and sorts them.
    private static func merged(_ streams: [Stream]) -> [Stream] {
        func key(_ stream: Stream) -> (String, UInt8, Int) { (stream.table, stream.operation.rawValue, stream.region ?? -1) }
        var result: [Stream] = []
        for stream in streams.sorted(by: { key($0) < key($1) }) {
            if let last = result.last, key(last) == key(stream) { result[result.count - 1].add(stream) } else { result.append(stream) }
        }
        return result.sorted { $0.transactions != $1.transactions ? $0.transactions > $1.transactions : key($0) < key($1) }
    }

    private mutating func defineTables(_ observation: ClusterObservation, _ shared: DeclaredSchema?) {
        var (unchecked, simplified, dropped): ([String], [String], [String]) = ([], [], [])
        let written = Set(streams.map(\.table))
        let large = Set(streams.filter { $0.bytes >= Self.largeRowBytes * $0.rows }.map(\.table))
        var unlinked: [String] = []
        let declarations = shared?.visibleTables.sorted { $0.name < $1.name }
        let sizes = Dictionary(observation.tables.map { ($0.name, $0) }) { first, _ in first }
        let tables = declarations?.map { sizes[$0.name] ?? ClusterObservation.Table(name: $0.name, sql: "") } ?? observation.tables
        for (index, var table) in tables.enumerated() {
            // A table that was not counted gets initial rows too.
            var isWritten = table.rows != 0 || written.contains(table.name)
            if let shared, let declared = declarations?[index] {
                // It stands for a view, a sequence or a type.
                if declared.annotations[key: "pg.kind"] != nil || declared.columns.isEmpty { isWritten = false }
                table.define(as: declared, in: shared, hasForeignKeys: !isWritten)
                if isWritten, declared.constraints.contains(where: { $0.foreignKey != nil }) { unlinked.append(table.name) }
            }
            let isLarge = large.contains(table.name)
            guard let captured = CapturedTable(table, isWritten: isWritten, hasLargeValues: isLarge, isShared: shared != nil) else {
                dropped.append(table.name)
                continue
            }
            schema += captured.sql
            tableNames.append(table.name)
            shapes[table.name] = captured.shape
            if captured.change == .checksDisabled { unchecked.append(table.name) }
            if captured.change == .simplified { simplified.append(table.name) }
        }
        if !unchecked.isEmpty {
            guesses.append("Workloads write generated values, so \"1 OR\" disables the CHECK constraints of \(Figure.list(unchecked)).")
        }
        if !unlinked.isEmpty {
            guesses.append("Generated rows have no parents, so the foreign keys of \(Figure.list(unlinked)) are left out.")
        }
        if !simplified.isEmpty {
            guesses.append("These tables cannot take generated rows as declared, and have plain columns: \(Figure.list(simplified)).")
        }
        if !dropped.isEmpty { guesses.append("These tables are not valid in a scenario and are left out: \(Figure.list(dropped)).") }
    }

    /// Writes whose table is not in the scenario still load the cluster, so they become inserts into a table of their own.
    private mutating func assignStreams(hasAgents: Bool) {
        var standIn = "unassigned_writes"
        while tableNames.contains(where: { folded($0) == standIn }) { standIn += "_" }
        for var stream in streams {
            defer { modelled.append(stream) }
            guard shapes[stream.table] == nil else { continue }
            if hasAgents, stream.table == Self.keyTable {
                stream.operation = .update
            } else if hasAgents, (ServiceTables.names + [BuiltInTable.details.name]).contains(stream.table) {
                (stream.table, stream.operation) = (Self.serviceTable, .update)
            } else {
                unassigned.append(stream)
                (stream.table, stream.operation) = (standIn, .insert)
            }
        }
        modelled = Self.merged(modelled)
        let table = ClusterObservation.Table(name: standIn, sql: "CREATE TABLE \(standIn) (id INTEGER NOT NULL PRIMARY KEY, value TEXT)")
        guard !unassigned.isEmpty, let captured = CapturedTable(table, isWritten: true) else { return }
        schema += captured.sql
        tableNames.append(standIn)
        shapes[standIn] = captured.shape
        let (rate, names) = (unassigned.reduce(0) { $0 + $1.transactions }, Set(unassigned.map(\.table)).sorted())
        guesses.append(
            "\(Figure.text(rate)) transactions a second wrote to tables that are internal, dropped or unknown: \(Figure.list(names)). "
                + "The scenario writes them to \(standIn).")
    }

    private mutating func countServicesAndKeys(_ observation: ClusterObservation) {
        func rows(of name: String) -> Int { Int(min(observation.tables.first { $0.name == name }?.rows ?? 0, 1_000_000)) }
        let (instances, hosts) = (rows(of: Self.serviceTable), max(1, network.hosts))
        (keyCount, instancesPerHost) = (rows(of: Self.keyTable), min((instances + hosts - 1) / hosts, Self.instanceLimit))
        if instances > 0 {
            guesses.append(
                "The cluster has \(Figure.count(instances, "service instance")). Each host registers \(instancesPerHost) under generated "
                    + "names, and every change of a service or its health counts as a registration.")
        }
        if keyCount > 0 {
            guesses.append("The cluster has \(Figure.count(keyCount, "key")). The scenario starts without any, and puts one at a time.")
        }
    }

    private mutating func chooseInitialRows(_ observation: ClusterObservation, stores: Int) {
        var wanted: [(table: String, rows: Double, least: Double, bytes: Int)] = []
        var uncounted: [String] = []
        let loaded = Double(seconds)
        for table in observation.tables where shapes[table.name] != nil {
            let own = streams.filter { $0.table == table.name }
            let inserts = own.filter { $0.operation == .insert }
            let deletes = own.filter { $0.operation == .delete }
            let inserted = inserts.reduce(0.0) { $0 + $1.rows }
            // On disk, keys, indexes and clocks take about as much as the values, and a small table is mostly empty pages.
            let stored = table.bytes.flatMap { $0 < 131_072 ? nil : Double($0) / Double(max(1, table.rows ?? 1_000)) / 2 } ?? 64
            let bytes = min(max(inserts.isEmpty ? stored : inserts.reduce(0.0) { $0 + $1.bytes } / inserted, 8), 65_536)
            // A delete of a missing row writes nothing, so the rows have to last for the whole load.
            let shrinkage = max(0, deletes.reduce(0.0) { $0 + $1.rows } - inserted) * loaded
            let least = own.count > inserts.count ? Self.leastRows + min(shrinkage, Self.reserveBytes / (bytes + 200)) : 1
            if table.rows == nil { uncounted.append(table.name) }
            // A queue may be empty at the end of the window, but its deletes need rows.
            let rows = max(Double(table.rows ?? 1_000), deletes.isEmpty ? 0 : least)
            if rows > 0 { wanted.append((table.name, rows, min(rows, least), Int(bytes))) }
        }
        let (rows, bytes) = (wanted.reduce(0) { $0 + $1.rows }, wanted.reduce(0) { $0 + $1.rows * Double($1.bytes + 32) })
        guard rows > 0 else { return }
        let scale = min(1, Self.rowBudget / Double(max(3, stores)) / rows, Self.byteBudget / Double(max(12, network.hosts)) / bytes)
        initialRows = wanted.map {
            InitialRows(table: $0.table, count: Int(max($0.least, ($0.rows * scale).rounded())), rowBytes: $0.bytes)
        }
        .sorted { (-$0.count, $0.table) < (-$1.count, $1.table) }
        if scale < 1 {
            guesses.append(
                "The tables have \(Int(min(rows, 1e18))) rows. To keep runs short, schema.rows is scaled down to "
                    + "\(initialRows.reduce(0) { $0 + $1.count }), so a wiped node catches up faster than a real one.")
        }
        if !uncounted.isEmpty { guesses.append("The agent had not counted the rows of \(Figure.list(uncounted)); 1,000 are assumed.") }
    }

    // MARK: Text

    /// The section that registers the instances that the cluster has.
    func registrations(at time: Duration) -> String {
        guard instancesPerHost > 0 else { return "" }
        let names = (1...instancesPerHost).map { "\"service-\($0)\"" }.joined(separator: ", ")
        return
            "\n[[fault]]\nid = \"services\"\nkind = \"register\"\nselect = \"*\"\nservices = [\(names)]\nat = \"\(Quantity.print(time))\"\n"
    }

    /// The `[[workload]]` sections, which always have the observed total rate.
    ///
    /// - Parameter limit: the number of streams that keep their region, and also the number that all hosts share.
    func workloads(limit: Int) -> (text: String, guesses: [String]) {
        let streams = modelled
        guard streams.count > limit else { return (streams.map(sections).joined(), []) }
        var spread = Array(streams[limit...])
        for index in spread.indices { spread[index].region = nil }
        var kept = Self.merged(Array(streams[..<limit]) + Array(Self.merged(spread).prefix(max(1, limit))))
        var notes = ["To keep the file short, the \(spread.count) smallest write streams are spread over all regions."]
        let factor = transactionsPerSecond / kept.reduce(0) { $0 + $1.transactions }
        if factor > 1.001 {
            notes.append(
                "The least busy tables have no workload. Their \(Figure.text(100 - 100 / factor))% of the writes go to the others.")
        }
        for index in kept.indices {
            let stream = kept[index]
            (kept[index].transactions, kept[index].rows) = (stream.transactions * factor, stream.rows * factor)
            (kept[index].cells, kept[index].bytes) = (stream.cells * factor, stream.bytes * factor)
        }
        return (kept.map(sections).joined(), notes)
    }

    /// A workload has a whole number of rows per transaction, so a mean such as 1.5 takes two.
    private func sections(_ stream: Stream) -> String {
        guard shapes[stream.table] != nil else { return requests(stream) }
        let mean = min(max(1, stream.rows / stream.transactions), 100_000)
        guard abs(mean.rounded() - mean) > mean / 10 else { return section(stream, rate: stream.transactions, rows: Int(mean.rounded())) }
        let (fewer, share) = (Int(mean), mean - mean.rounded(.down))
        return section(stream, rate: stream.transactions * (1 - share), rows: fewer)
            + section(stream, rate: stream.transactions * share, rows: fewer + 1)
    }

    private func origin(of stream: Stream, rate: Double) -> String {
        let text = rate < 0.1 ? Figure.text(max(rate * 3_600, 0.1)) + "/h" : Figure.text(min(rate, 100_000)) + "/s"
        return (stream.region.map { "at = \(network.selector($0))\n" } ?? "") + "rate = \"\(text)\"\n"
    }

    /// A workload of keys or services.
    private func requests(_ stream: Stream) -> String {
        let origin = origin(of: stream, rate: stream.transactions)
        guard stream.table == Self.keyTable else { return "\n[[workload]]\nkind = \"register\"\n\(origin)services = [\"changing\"]\n" }
        let bytes = Int(min(max(1, (stream.bytes / stream.transactions).rounded()), 524_288))
        return "\n[[workload]]\nkind = \"kv\"\n\(origin)keys = { dist = \"uniform\", n = \(max(1, keyCount)) }\nrow = \"\(bytes)B\"\n"
    }

    private func section(_ stream: Stream, rate: Double, rows: Int) -> String {
        var text = "\n[[workload]] # \(stream.operation)s\nkind = \"\(stream.operation == .delete ? "delete" : "upsert")\"\n"
        text += "table = \(TOMLText.quote(stream.table))\n"
        text += origin(of: stream, rate: rate)
        text += "keys = { dist = \"\(stream.operation == .insert ? "new" : "existing")\" }\n"
        if rows > 1 { text += "rows = \(rows)\n" }
        guard stream.operation != .delete, let shape = shapes[stream.table] else { return text }
        var bytes = stream.bytes / stream.rows
        if stream.operation == .update, 2 * stream.cells / stream.rows < Double(shape.values.count + 1) {
            text += "columns = \"one\"\n"
            // The column is random, and only some take bytes.
            bytes *= Double(shape.values.count) / Double(max(1, shape.paddedColumns))
        }
        return text + "row = \"\(Int(min(bytes.rounded(), 1_048_576, Double((16 << 20) / rows))))B\"\n"
    }
}
