// Goal: a node's notifications reach the operator. No real node is involved.
// Method: a watch hears one thing after the other; its log and its problems are compared.

import PatinaLogging
import PatinaProtocol
import Synchronization
import Testing

@testable import PatinaRuntime

@Suite struct NodeWatchTests {
    private final class Lines: Sendable {
        let all = Mutex<[String]>([])
    }

    private let lines = Lines()

    private func watch() -> NodeMonitor {
        NodeMonitor(
            of: ActorID(high: 1, low: 1), bound: Address(ipv4: 0x7F00_0001, port: 1), expectsOthers: true, now: .zero,
            logger: Logger(label: "test") { [lines] record in lines.all.withLock { $0.append(record.message) } })
    }

    @Test("monitor: a snapshot is tracked from its first byte until it is installed, with a log line now and then")
    func copy() {
        var watch = watch()
        let giver = Address(ipv4: 0x7F00_0001, port: 2)
        watch.observe(.snapshot(.begun(sender: giver, offset: 0, databaseBytes: 1_000)), now: .zero)
        for second in 1...25 {
            watch.observe(SnapshotTask.write(offset: UInt64(second - 1) * 2, [0, 0]), now: .zero + .seconds(second))
        }
        #expect(watch.snapshots.progress?.bytes == 50 && watch.snapshots.progress?.isInstalling == false)
        #expect(lines.all.withLock { $0 }.count { $0.hasSuffix("in progress") } == 2)
        watch.observe(SnapshotTask.install, now: .zero + .seconds(25))
        #expect(watch.snapshots.progress?.isInstalling == true)
        watch.observe(.snapshot(.installed(sender: giver, bytes: 50)), now: .zero + .seconds(26))
        #expect(watch.snapshots.progress == nil)
    }

    @Test(
        "monitor: a resumed snapshot keeps its progress, and an abandoned or dropped one is no longer shown", arguments: [false, true])
    func copyEnds(isDropped: Bool) {
        var watch = watch()
        watch.observe(.snapshot(.begun(sender: Address(ipv4: 0x7F00_0001, port: 2), offset: 300, databaseBytes: 1_000)), now: .zero)
        #expect(watch.snapshots.progress?.bytes == 300)
        if isDropped {
            watch.observe(SnapshotTask.dropTaken, now: .zero)
        } else {
            watch.observe(.snapshot(.abandoned(reason: "damaged")), now: .zero)
        }
        #expect(watch.snapshots.progress == nil)
    }
}
