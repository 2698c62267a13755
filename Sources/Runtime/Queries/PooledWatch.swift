import PatinaAccess
import PatinaFeeds
import PatinaStore
import Synchronization

/// A `SnapshotWatch` whose snapshots use the connections of a `ReaderPool`.
final class PooledWatch: SnapshotWatch {
    private let pool: ReaderPool
    private let watch: QueryWatch
    private let open = Mutex<(series: QuerySeries, holder: RunningQuery)?>(nil)

    init(_ pool: ReaderPool, _ watch: QueryWatch) { (self.pool, self.watch) = (pool, watch) }

    deinit { endSnapshot() }

    func query(_ statement: Statement, by principal: Principal, timeout: Duration?, into sink: any RowSink) -> @Sendable () -> Void {
        let query = RunningQuery(statement, by: principal.rights.map { Bearer($0) }, timeout: timeout, sink: sink)
        let (series, holder, isNew) = open.withLock { open -> (QuerySeries, RunningQuery, Bool) in
            if let open { return (open.series, open.holder, false) }
            watch.begin()
            let series = QuerySeries(watch)
            let holder = RunningQuery(statement, timeout: timeout, sink: series, series: series)
            open = (series, holder)
            return (series, holder, true)
        }
        if let refusal = series.add(query) { sink.close(refusal) } else if !isNew { pool.resume(holder) }
        if isNew { _ = pool.enqueue(holder) }
        return { [pool] in if series.isRunning(query) { pool.cancel(holder) } }
    }

    @discardableResult
    func endSnapshot() -> Bool {
        if let holder = open.withLock({ $0.take() })?.holder { pool.cancel(holder) }
        return watch.end()
    }
}
