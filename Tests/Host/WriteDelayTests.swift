// Goal: only a new or restored host that expects peers delays its writes, and only for a bounded time.
// Method: the state machine is created for each kind of database.

import PatinaProtocol
import PatinaStore
import Testing

@testable import PatinaHost

@Suite struct WriteDelayTests {
    /// The seconds of the delay without and with a peer; nil if there is none.
    private func seconds(_ mark: SyncMark?, isFirst: Bool = false, hadPeers: Bool = false, limit: Int = 20) -> [Int64]? {
        let readiness = ReadinessTracker(mark: mark, cluster: 7, isFirst: isFirst, contacts: [], isStrict: true, now: .zero)
        let delay = WriteDelay(limit: .seconds(limit), readiness, expectsOthers: !isFirst, hadPeers: hadPeers, now: .zero)
        return delay.map { delay in [true, false].map { (delay.end(isAlone: $0) - .zero).components.seconds } }
    }

    @Test("write delay: a new or restored host waits briefly for a peer, and longer to catch up with one")
    func waits() {
        #expect(seconds(.never) == [5, 20] && seconds(.restored) == [5, 20] && seconds(.cluster(8)) == [5, 20])
        #expect(seconds(.restored, isFirst: true, hadPeers: true) == [15, 20])
        #expect(seconds(.never, limit: 2) == [2, 2])
    }

    @Test("write delay: a host that has synced, a first host and a host that was always alone do not wait")
    func doesNotWait() {
        #expect(seconds(.cluster(7)) == nil && seconds(nil) == nil && seconds(.never, limit: 0) == nil)
        #expect(seconds(.never, isFirst: true) == nil && seconds(.restored, isFirst: true) == nil)
    }
}
