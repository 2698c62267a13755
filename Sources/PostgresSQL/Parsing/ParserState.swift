import CPgQuery
import Glibc
import PatinaCore

/// The memory contexts that libpg_query keeps for each thread.
///
/// Left to itself, the library leaks a key for thread-specific data in each thread that parses, and each session has a new thread. Here
/// all threads share one key. A session therefore parses on its own thread, and never waits for another session's statement.
enum ParserState {
    /// Its value is non-nil in the threads that have the state.
    private static let ofThread: pthread_key_t = makeThreadKey { key in pthread_key_create(key) { _ in pg_query_exit() } }

    /// Must precede every call to libpg_query.
    static func prepareThread() throws {
        guard pthread_getspecific(ofThread) == nil else { return }
        guard pthread_setspecific(ofThread, UnsafeRawPointer(bitPattern: 1)) == 0 else { throw failure("53200", "out of memory") }
        patina_pg_query_init_thread()
    }
}
