import CSQLite
import PatinaProtocol
import Testing

@testable import PatinaStore

@Suite("The writer's locks")
struct WriterLocksTests {
    private let files: DatabaseFolder
    private let store: Store
    private let other: Connection

    /// The log has frames that are not in the database.
    init() throws {
        files = try DatabaseFolder()
        store = try files.makeStore()
        try store.run("INSERT INTO t VALUES (1, 0)")
        other = try Connection(.file(files.path), readOnly: false, userStatementLimit: 0)
        _ = try other.integer("SELECT count(*) FROM t")
    }

    /// The numbers of the log's locks that somebody holds: 0 is for writing, 3 to 7 are for reading.
    private var held: [Int32] {
        guard let file = other.databaseFile else { return [-1] }
        return (0..<8).filter { number in
            guard file.pointee.pMethods.pointee.xShmLock(file, number, 1, SQLITE_SHM_LOCK | SQLITE_SHM_EXCLUSIVE) == SQLITE_OK else {
                return true
            }
            _ = file.pointee.pMethods.pointee.xShmLock(file, number, 1, SQLITE_SHM_UNLOCK | SQLITE_SHM_EXCLUSIVE)
            return false
        }
    }

    private func held(within sql: String) throws -> [Int32] {
        var found: [Int32] = []
        _ = try store.transact([Statement(sql)]) { found = held }
        return found
    }

    @Test("writer's locks: a transaction holds the write lock alone, and nothing once it has ended, well or not")
    func alone() throws {
        #expect(try held(within: "UPDATE t SET v = 1") == [0])
        #expect(held == [])
        #expect(throws: StoreError.self) { try store.run("INSERT INTO t VALUES (2, 0)", "INSERT INTO t VALUES (1, 0)") }
        #expect(held == [])
        #expect(try held(within: "UPDATE t SET v = 1") == [0])
    }

    @Test("writer's locks: the transaction that begins the log anew takes all that SQLite asks for")
    func anew() throws {
        #expect(try store.finishCheckpoint().waitingPages == 0)
        #expect(try held(within: "UPDATE t SET v = 1") == [0, 3])
        #expect(held == [])
        #expect(try held(within: "UPDATE t SET v = 2") == [0])
    }

    @Test("writer's locks: while another program writes, a transaction does not begin, and leaves no lock behind")
    func behindAnother() throws {
        sqlite3_busy_timeout(store.connection.handle, 0)
        let foreign = try Plain(files.path)
        #expect(foreign.run("BEGIN IMMEDIATE") == "")
        #expect(throws: StoreError.self) { try store.run("UPDATE t SET v = 1") }
        #expect(foreign.run("COMMIT") == "")
        #expect(held == [])
        #expect(try held(within: "UPDATE t SET v = 1") == [0])
    }

    @Test("writer's locks: a statement that reads on behind the commit keeps others from writing until it ends")
    func readsOn() throws {
        let rows = try store.connection.prepareUncached("SELECT id FROM t")
        try store.connection.beginWriting()
        #expect(try rows.step())
        try store.connection.commit()
        #expect(held == [0])
        try store.run("INSERT INTO t VALUES (2, 0)")
        #expect(held == [0])
        rows.reset()
        #expect(held == [])
    }

    @Test("writer's locks: readers keep their snapshots, and the writer its own, whenever the log is moved (seed)", arguments: 1...3)
    func besideCheckpoints(seed: Int) throws {
        var random = Random(seed: UInt64(seed))
        let readers = try (0..<5).map { _ in try Plain(files.path) }
        let mover = try Plain(files.path)
        #expect(mover.run("SELECT count(*) FROM t") == "1\n")
        var seen = [Int?](repeating: nil, count: readers.count)
        for count in 1...150 {
            let place = random.below(readers.count)
            if let before = seen[place] {
                #expect(readers[place].run("SELECT count(*), max(id), (SELECT v FROM t WHERE id = 1) + 1 FROM t") == line(before))
                _ = readers[place].run("COMMIT")
                seen[place] = nil
            } else if count % 50 < 25 {
                _ = readers[place].run("BEGIN")
                #expect(readers[place].run("SELECT id FROM t ORDER BY id DESC LIMIT 1") == "\(count)\n")
                seen[place] = count
            }
            // Whatever is read then comes from the files.
            sqlite3_db_release_memory(store.connection.handle)
            let statements = ["INSERT INTO t SELECT max(id) + 1, zeroblob(900) FROM t", "UPDATE t SET v = v + 1 WHERE id = 1"]
            _ = try store.transact(statements.map { Statement($0) }) {
                if random.below(8) == 0 { _ = mover.run("PRAGMA wal_checkpoint") }
            }
            if random.below(8) == 0 { _ = mover.run("PRAGMA wal_checkpoint") }
        }
        #expect(mover.run("SELECT count(*), max(id), (SELECT v FROM t WHERE id = 1) + 1 FROM t") == line(151))
        try store.expectSound()
    }

    private func line(_ count: Int) -> String { "\(count)|\(count)|\(count)\n" }
}
