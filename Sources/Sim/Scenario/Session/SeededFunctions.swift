import CSQLite
import PatinaProtocol
import PatinaStore

/// Replaces `random()` and `randomblob()` on a store's connection, because SQLite's own generator cannot be seeded for each node.
final class SeededFunctions {
    var random: Random

    init(on store: Store, random: Random) {
        self.random = random
        for (name, count) in [("random", Int32(0)), ("randomblob", 1)] {
            sqlite3_create_function_v2(
                store.interrupter.handle, name, count, SQLITE_UTF8 | SQLITE_INNOCUOUS, Unmanaged.passRetained(self).toOpaque(),
                { call, count, arguments in
                    let functions = Unmanaged<SeededFunctions>.fromOpaque(sqlite3_user_data(call)).takeUnretainedValue()
                    functions.answer(call, bytes: count == 0 ? nil : sqlite3_value_int64(arguments?[0]))
                }, nil, nil, { pointer in pointer.map { Unmanaged<SeededFunctions>.fromOpaque($0) }?.release() })
        }
    }

    private func answer(_ call: OpaquePointer?, bytes: Int64?) {
        guard let bytes else { return sqlite3_result_int64(call, Int64(bitPattern: random.next())) }
        guard bytes <= sqlite3_limit(sqlite3_context_db_handle(call), SQLITE_LIMIT_LENGTH, -1) else {
            return sqlite3_result_error_toobig(call)
        }
        Value.blob((0..<max(1, bytes)).map { _ in UInt8(truncatingIfNeeded: random.next()) }).giveResult(to: call)
    }
}
