import Glibc
import PatinaAccess
import PatinaIO
import PatinaLogging
import PatinaProtocol
import PatinaStore
import Synchronization
import Testing

@testable import PatinaRuntime

/// A client that takes the first rows and then none for as long as the test likes.
private final class LazySink: RowSink {
    let began = OneShot<Void>()
    let ended = OneShot<StoreError?>()
    private let resume = Mutex<(@Sendable () -> Void)?>(nil)
    private let flushes = Atomic<Int>(0)

    var flushCount: Int { flushes.load(ordering: .relaxed) }

    func open(columns: [String]) {}
    func append(_ row: UnsafeBufferPointer<Cell>) -> Bool { true }

    func flush(resume: @escaping @Sendable () -> Void) -> RowSinkState {
        flushes.add(1, ordering: .relaxed)
        self.resume.withLock { $0 = resume }
        began.complete(())
        return .full
    }

    func close(_ error: StoreError?) { ended.complete(error) }

    func takeMore() { resume.withLock { $0 }?() }
}

/// Goal: no query stands in the way of others. Method: one runtime on a file with few connections, and clients of all kinds of rudeness.
@Suite struct ReaderPoolTests {
    private func start(
        _ directory: TemporaryDirectory, _ change: (inout RuntimeConfiguration) -> Void = { _ in }
    ) async throws -> NodeRuntime {
        var configuration = RuntimeConfiguration.forTest(directory.file("a.db"))
        change(&configuration)
        return try await NodeRuntime.start(configuration, logger: .silent, binding: LoopbackNetwork().binding)
    }

    @Test("reader pool: clients that never read cost others nothing while there are connections (40 of them)")
    func lazyClients() async throws {
        let directory = try TemporaryDirectory()
        let runtime = try await start(directory)
        let sinks = (0..<40).map { _ in LazySink() }
        let cancels = sinks.map { runtime.sql(for: .anonymous).query(.endlessRows, timeout: nil, into: $0) }
        for sink in sinks { _ = await sink.began.wait() }
        #expect(try await runtime.count() == 0)
        for cancel in cancels { cancel() }
        for sink in sinks { #expect(await sink.ended.wait() == .some(.interrupted)) }
        await runtime.shutdown()
    }

    @Test("reader pool: more endless queries than processors leave capacity for others (12 of them)")
    func longQueries() async throws {
        let directory = try TemporaryDirectory()
        let runtime = try await start(directory)
        let sinks = (0..<12).map { _ in LazySink() }
        let cancels = sinks.map { runtime.sql(for: .anonymous).query(.endlessWork, timeout: nil, into: $0) }
        #expect(try await runtime.count() == 0)
        for cancel in cancels { cancel() }
        for sink in sinks { #expect(await sink.ended.wait() == .some(.interrupted)) }
        await runtime.shutdown()
    }

    @Test("reader pool: callers start and resume their queries on their own threads, up to the limit on connections")
    func callersThreads() async throws {
        let directory = try TemporaryDirectory()
        let store = try Store(.file(directory.file("a.db")), options: StoreOptions())
        defer { store.close() }
        var bounds = ReaderLimits()
        bounds.connections = 22
        let pool = ReaderPool(source: try store.readers(), bounds: bounds, watchdog: Watchdog(), fatal: OneShot(), logger: .silent)
        var queries: [RunningQuery] = []
        for _ in 0..<20 {
            let sink = LazySink()
            pool.queryOnThisThread(.endlessRows, by: nil, into: sink) { queries.append($0) }
            sink.takeMore()
            #expect(sink.flushCount == 2)
        }
        #expect(pool.state.withLock { $0.threads.isEmpty })
        let late = LazySink()
        pool.queryOnThisThread(.endlessRows, by: nil, into: late) { _ in }
        #expect(late.flushCount == 0)
        pool.cancel(queries[0])
        _ = await late.began.wait()
        #expect(await pool.close(atMost: .seconds(60)))
    }

    @Test("reader pool: idle threads beyond the usual number exit")
    func spareThreads() async throws {
        let directory = try TemporaryDirectory()
        let runtime = try await start(directory)
        let pool = runtime.readers
        pool.state.withLock { state in for _ in 0..<pool.usualThreads + 8 { pool.startReading(&state) } }
        try await eventually("the spare threads have exited") { pool.state.withLock { $0.threads.count <= pool.usualThreads } }
        #expect(try await runtime.count() == 0)
        await runtime.shutdown()
    }

    @Test("reader pool: a query that rests goes on when its client wants more, and only then")
    func resting() async throws {
        let directory = try TemporaryDirectory()
        let runtime = try await start(directory)
        let sink = LazySink()
        let cancel = runtime.sql(for: .anonymous).query(.endlessRows, timeout: nil, into: sink)
        _ = await sink.began.wait()
        for count in 1...20 {
            #expect(try await runtime.count() == 0)
            #expect(sink.flushCount == count)
            sink.takeMore()
            try await eventually("the next row came") { sink.flushCount == count + 1 }
        }
        cancel()
        #expect(await sink.ended.wait() == .some(.interrupted))
        await runtime.shutdown()
    }

    @Test("reader pool: a query waits for a connection no longer than its timeout")
    func crowded() async throws {
        let directory = try TemporaryDirectory()
        let runtime = try await start(directory) { $0.readers.connections = 2 }
        let first = LazySink()
        let cancel = runtime.sql(for: .anonymous).query(.endlessRows, timeout: nil, into: first)
        _ = await first.began.wait()
        let late = LazySink()
        _ = runtime.sql(for: .anonymous).query(.endlessRows, timeout: .milliseconds(50), into: late)
        let error = try #require(await late.ended.wait() ?? nil)
        guard case .busy = error else {
            Issue.record("a query that waited too long ended with \(error)")
            return cancel()
        }
        cancel()
        #expect(try await runtime.count() == 0)
        await runtime.shutdown()
    }

    @Test("reader pool: a client that reads nothing for too long loses its query (timeout 50 ms)")
    func patience() async throws {
        let directory = try TemporaryDirectory()
        let runtime = try await start(directory) { $0.readers.idleTimeout = .milliseconds(50) }
        let sink = LazySink()
        _ = runtime.sql(for: .anonymous).query(.endlessRows, timeout: nil, into: sink)
        let error = try #require(await sink.ended.wait() ?? nil)
        #expect("\(error)".contains("read no rows"))
        #expect(try await runtime.count() == 0)
        await runtime.shutdown()
    }

    @Test("reader pool: closing ends queries that run, rest and wait")
    func closing() async throws {
        let directory = try TemporaryDirectory()
        let runtime = try await start(directory) { $0.readers.connections = 2 }
        let (resting, waiting) = (LazySink(), LazySink())
        _ = runtime.sql(for: .anonymous).query(.endlessRows, timeout: nil, into: resting)
        _ = await resting.began.wait()
        _ = runtime.sql(for: .anonymous).query(.endlessWork, timeout: nil, into: waiting)
        await runtime.shutdown()
        #expect(await resting.ended.wait() == .some(.interrupted))
        #expect(await waiting.ended.wait() == .some(.closed))
        let late = LazySink()
        _ = runtime.sql(for: .anonymous).query(.endlessRows, timeout: nil, into: late)
        #expect(await late.ended.wait() == .some(.closed))
    }

    @Test("reader pool: a connection that cannot be opened ends its query, and neither the node nor the next one")
    func nothingToOpen() async throws {
        let directory = try TemporaryDirectory()
        let path = directory.file("a.db")
        let store = try Store(.file(path), options: StoreOptions())
        defer { store.close() }
        let (fatal, watchdog) = (OneShot<StoreError>(), Watchdog())
        let pool = ReaderPool(source: try store.readers(), bounds: .init(), watchdog: watchdog, fatal: fatal, logger: .silent)
        #expect(rename(path, path + ".away") == 0)
        let sink = LazySink()
        _ = pool.query(.endlessRows, timeout: nil, into: sink)
        let error = try #require(await sink.ended.wait() ?? nil)
        guard case .busy = error else {
            Issue.record("a query that could not open the database ended with \(error)")
            return
        }
        #expect(fatal.current == nil)
        #expect(rename(path + ".away", path) == 0)
        let next = LazySink()
        _ = pool.query(.endlessRows, timeout: nil, into: next)
        _ = await next.began.wait()
        #expect(await pool.close(atMost: .seconds(60)))
    }
}
