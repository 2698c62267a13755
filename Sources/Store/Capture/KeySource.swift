import CSQLite
import PatinaCore

/// Generates cluster-wide unique INTEGER PRIMARY KEY values for rows that are inserted without one.
///
/// Each opening of a database counts up from its own pseudo-random start below 2^53, so that keys are exact in JavaScript. Two openings
/// collide with a probability of about their number of keys divided by 2^53. If a key already exists, the counter jumps to a new start.
final class KeySource {
    /// The SQL function that returns the next key for a table id.
    static let function = HelperFunctions.newKeyFunction
    /// Smaller keys are left to applications.
    private static let smallest: Int64 = 1 << 32
    private static let end: Int64 = 1 << 53

    private struct Counter {
        /// Distinguishes this counter from the others.
        var salt: [UInt64] = []
        var jumps: UInt64 = 0
        var next: Int64 = 0

        mutating func jump(_ seed: [UInt64]) {
            jumps += 1
            let hash = (seed + [jumps] + salt).withUnsafeBytes { keyHash($0) }
            next = KeySource.smallest + Int64(hash % UInt64(KeySource.end - KeySource.smallest))
        }
    }

    private let connection: Connection
    private let context: CaptureContext
    /// The actor, generation and time of this opening.
    private let seed: [UInt64]
    private var shared = Counter()
    /// Counters by table name, for tokens with restricted read access. With a shared counter, the gaps between keys would reveal how many
    /// rows other tables have.
    private var separate: BytewiseDictionary<Counter> = [:]
    /// By table id, the SQL that checks whether a key exists.
    private var lookups: [Int64: String] = [:]
    /// The catalog that `lookups` were made for. A later one may have other names.
    private var catalog: Catalog?

    init(_ connection: Connection, _ context: CaptureContext, actor: ActorID, generation: UInt64, wall: Int64) throws(StoreError) {
        self.connection = connection
        self.context = context
        seed = [actor.high, actor.low, generation, UInt64(bitPattern: wall)]
        shared.jump(seed)
        let code = sqlite3_create_function_v2(
            connection.handle, Self.function, 1, SQLITE_UTF8 | SQLITE_DIRECTONLY, Unmanaged.passUnretained(self).toOpaque(),
            { call, _, arguments in
                guard let call, let source = sqlite3_user_data(call) else { return }
                let table = sqlite3_value_int64(arguments?[0])
                Unmanaged<KeySource>.fromOpaque(source).takeUnretainedValue().answer(call, table)
            }, nil, nil, nil)
        guard code == SQLITE_OK else { throw connection.error(code, sql: nil) }
    }

    private func answer(_ call: OpaquePointer, _ table: Int64) {
        guard context.visible != nil, let name = context.catalog?.table(withID: table)?.name else { return answer(call, table, &shared) }
        var counter = separate[name] ?? Counter(salt: name.utf8.map { UInt64($0) })
        if counter.jumps == 0 { counter.jump(seed) }
        answer(call, table, &counter)
        separate[name] = counter
    }

    private func answer(_ call: OpaquePointer, _ table: Int64, _ counter: inout Counter) {
        do throws(StoreError) {
            let lookup = try lookup(table)
            while true {
                let key = counter.next
                counter.next += 1
                if counter.next >= Self.end { counter.jump(seed) }
                try lookup.bind(1, key)
                let isTaken = try lookup.step()
                lookup.reset()
                if !isTaken { return sqlite3_result_int64(call, key) }
                counter.jump(seed)
            }
        } catch {
            sqlite3_result_error(call, error.description, -1)
        }
    }

    private func lookup(_ id: Int64) throws(StoreError) -> PreparedStatement {
        if catalog !== context.catalog { (catalog, lookups) = (context.catalog, [:]) }
        if let known = lookups[id] { return try connection.statement(known) }
        guard let table = context.catalog?.table(withID: id) else {
            throw .statementRefused(message: "there is no table \(id) that needs keys", sql: "")
        }
        let lookup = "SELECT 1 FROM \(quoted(table.name)) WHERE \(quoted(table.keyColumns[0].name)) = ?1"
        lookups[id] = lookup
        return try connection.statement(lookup)
    }
}
