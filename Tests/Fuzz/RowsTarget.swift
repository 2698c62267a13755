import PatinaStore

@testable import PatinaCore
@testable import PatinaProtocol

/// Changes of rows, well written and with wild counters, that a store merges. It must take or refuse each, and stay sound.
enum RowsTarget {
    private static let schema = """
        CREATE TABLE t (id INTEGER PRIMARY KEY NOT NULL, v TEXT NOT NULL DEFAULT 'none', w, CHECK (w IS NOT 'never'));
        CREATE TABLE u (a TEXT NOT NULL, b INTEGER NOT NULL, c REAL, PRIMARY KEY (a, b)) WITHOUT ROWID;
        """
    private static let tables = [
        Changeset.Table(name: "t", columns: ["v", "w", "x"]), Changeset.Table(name: "u", columns: ["c"]),
        Changeset.Table(name: "missing", columns: ["c"]),
    ]

    /// A store grows with its input, so it is recreated after this many inputs.
    private static let inputsOfStore = 256
    nonisolated(unsafe) private static var store: Store?
    nonisolated(unsafe) private static var inputs = 0

    static func run(_ bytes: [UInt8]) {
        if inputs % inputsOfStore == 0 { begin() }
        inputs += 1
        guard let store else { preconditionFailure("no store can be opened in memory") }
        var choices = Choices(bytes)
        var chunks: [Chunk] = []
        while !choices.isAtEnd, chunks.count < 16 { chunks.append(chunk(&choices)) }
        switch store.perform(.apply(chunks: chunks, empties: [])) {
        case .applied: break
        case let other: preconditionFailure("the store answers \(other)")
        }
        while store.needsUpkeep { guard (try? store.upkeep()) != nil else { preconditionFailure("the upkeep fails") } }
        _ = try? store.transact([Statement("UPDATE t SET w = 1"), Statement("UPDATE u SET c = 2")])
        if inputs % inputsOfStore == 0 {
            guard let problems = try? store.verify(), problems.isEmpty else { preconditionFailure("the store is not sound") }
        }
    }

    private static func begin() {
        store?.close()
        var options = StoreOptions()
        options.simulated = true
        options.guardsTables = false
        options.identity = Sample.actor(0)
        options.wallClock = { 1_000_000_000 }
        store = try? Store(.memory(name: StoreLocation.uniqueName("fuzz")), options: options)
        guard (try? store?.applySchema([SchemaFile(path: "schema.sql", text: schema)])) != nil else {
            store = nil
            return
        }
    }

    private static func chunk(_ choices: inout Choices) -> Chunk {
        var changeset = Changeset(tables: tables)
        var sequence = choices.counter()
        let first = sequence
        func next() -> UInt64 {
            defer { sequence = sequence == .max ? .max : sequence + 1 }
            return sequence
        }
        for _ in 0...choices.below(4) {
            let table = choices.below(tables.count)
            let number = Value.integer(Int64(choices.below(6)))
            let key = table == 1 ? [value(&choices), number] : choices.one(in: 8) ? [value(&choices)] : [number]
            var row = RowChange(table: table, key: PackedKey.encode(key), causalLength: choices.counter(), sentinel: nil, cells: [])
            if choices.one(in: 2) { row.sentinel = .init(columnVersion: choices.counter(), sequence: next()) }
            for column in tables[table].columns.indices where choices.one(in: 2) {
                row.cells.append(
                    CellChange(column: column, columnVersion: choices.counter(), sequence: next(), value: value(&choices)))
            }
            changeset.rows.append(row)
        }
        let last = max(first, sequence == 0 ? 0 : sequence - 1)
        let end = choices.one(in: 4) ? UInt64.max : last
        let id = ChunkID(
            actor: Sample.actor(choices.below(5)), version: max(1, choices.counter()), sequences: first...last, lastSequence: end)
        return Chunk(
            id: id ?? Sample.id(1, 1), timestamp: HybridTimestamp(ntp64: choices.counter()), body: ChangesetCodec.encode(changeset),
            ties: ChunkTies(rawValue: UInt8(choices.below(3))) ?? .none)
    }

    private static func value(_ choices: inout Choices) -> Value {
        switch choices.below(6) {
        case 0: .null
        case 1: .integer(Int64(bitPattern: choices.counter()))
        case 2: .real(Double(bitPattern: choices.word()))
        case 3: .text(choices.text(upTo: 8))
        case 4: .text(["never", "12", "1e3", "x"][choices.below(4)])
        default: .blob(choices.text(upTo: 8))
        }
    }
}
