// Goal: every host that expects peers delays its first writes, and only for a bounded time.
// Method: the state machine is created for each kind of database.

import PatinaProtocol
import PatinaStore
import Testing

@testable import PatinaHost

@Suite struct WriteDelayTests {
    /// The seconds of the delay without and with a peer; nil if there is none.
    private func seconds(_ mark: SyncMark, isFirst: Bool = false, hadPeers: Bool = false, limit: Int = 20) -> [Int64]? {
        let delay = WriteDelay(limit: .seconds(limit), mark: mark, expectsOthers: !isFirst, hadPeers: hadPeers, now: .zero)
        return delay.wait == .nothing ? nil : [true, false].compactMap { delay.end(isAlone: $0) }.map { ($0 - .zero).components.seconds }
    }

    @Test("write delay: a host waits briefly for a peer, and longer to catch up with one, whatever its files say")
    func waits() {
        #expect(seconds(.never) == [5, 20] && seconds(.restored) == [5, 20] && seconds(.cluster(7)) == [5, 20])
        #expect(seconds(.restored, isFirst: true, hadPeers: true) == [15, 20])
        #expect(seconds(.never, limit: 2) == [2, 2])
    }

    @Test("write delay: a first host and a host that was always alone do not wait")
    func doesNotWait() {
        #expect(seconds(.never, limit: 0) == nil && seconds(.cluster(7), isFirst: true) == nil)
        #expect(seconds(.never, isFirst: true) == nil && seconds(.restored, isFirst: true) == nil)
    }

    @Test("write delay: writes to built-in tables wait only if the database has not synced")
    func builtInTables() {
        let waits = [SyncMark.never, .restored, .cluster(7)].map {
            WriteDelay(limit: .seconds(20), mark: $0, expectsOthers: true, hadPeers: true, now: .zero).wait
        }
        #expect(waits == [.allWrites, .allWrites, .applicationWrites])
    }
}
