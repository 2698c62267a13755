import PatinaAccess
import PatinaIO
import PatinaProtocol
import PatinaStore

/// Access to the cluster records. It has the highest priority in the `WriterQueue`, so that a revocation does not wait for other writes.
extension NodeRuntime {
    package func clusterRecords(of kind: ClusterRecord.Kind) async throws(StoreError) -> [ClusterRecord] {
        try await writer.request(lane: .control, timeout: nil) { [writer] (store: Store) throws(StoreError) in
            try writer.recordObservers.records(of: kind, store)
        }
    }

    package func longestTrustedLifetime(among lifetimes: [Duration]) async throws(StoreError) -> Duration? {
        try await writer.request(lane: .control, timeout: nil) { (store: Store) throws(StoreError) in
            lifetimes.filter { store.trustedTime(for: $0) != nil }.max()
        }
    }

    package func changeClusterRecords(_ changes: [ClusterRecordChange]) async throws(StoreError) -> UInt64? {
        try await writer.request(lane: .control, timeout: nil) { [driver, writer] (store: Store) throws(StoreError) in
            let outcome = try store.changeClusterRecords(changes)
            if !outcome.chunks.isEmpty { driver.loop.execute { driver.transactionCommitted(outcome.chunks) } }
            writer.recordObservers.publish(store)
            return outcome.version
        }
    }

    package func watchClusterRecords(of kind: ClusterRecord.Kind) -> AsyncStream<[ClusterRecord]> {
        let (stream, continuation) = AsyncStream<[ClusterRecord]>.makeStream(bufferingPolicy: .bufferingNewest(1))
        let receive: ClusterRecordObservers.Receiver = { records in
            guard let records else {
                continuation.finish()
                return false
            }
            if case .terminated = continuation.yield(records) { return false }
            return true
        }
        Task { [writer] in
            while true {
                do throws(StoreError) {
                    return try await writer.request(lane: .control, timeout: nil) { (store: Store) throws(StoreError) in
                        try writer.recordObservers.add([kind], store, receive)
                    }
                } catch {
                    if error == .closed || error.isFatal { return continuation.finish() }
                    try? await Task.sleep(for: .seconds(1))
                }
            }
        }
        return stream
    }

    package func membersWithoutClusterRecords() async -> [MemberReport] {
        await memberReports().filter { report in
            report.standing == .remembered && report.member.state.isPresent && report.member.record.actor != actor
                && !report.member.attributes.features.contains(.clusterRecords)
        }
    }
}

extension NodeDriver {
    /// Passes the records of `Host.recordKinds` to the host, now and after each change. It is called before `start`.
    func observeClusterRecords(in writer: WriterThread) async throws(StoreError) {
        try await writer.observeClusterRecords(of: Host.recordKinds) { [self] records in
            loop.execute {
                self.clusterRecords = records
                self.withHost { $0.take(records, now: .now) }
            }
        }
    }
}
