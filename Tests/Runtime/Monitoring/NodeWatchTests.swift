// Goal: operators are told what a node says, without a node.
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

    private func watch() -> NodeWatch {
        NodeWatch(
            of: ActorID(high: 1, low: 1), bound: Address(ipv4: 0x7F00_0001, port: 1), expectsOthers: true, now: .zero,
            logger: Logger(label: "test") { [lines] record in lines.all.withLock { $0.append(record.message) } })
    }

    @Test("watch: who finds nobody is ready after a while, and has caught up only once it has")
    func company() {
        var watch = watch()
        let late = Instant.zero + NodeWatch.patienceForOthers
        let answers = [(true, Instant.zero), (false, late), (true, late)].map { watch.isReady(isAlone: $0, now: $1) }
        #expect(answers == [false, false, true])
        #expect(watch.company == .missing)
        for _ in 0..<2 { watch.hear(.caughtUp, now: late) }
        #expect(watch.company == .caughtUp)
        #expect(lines.all.withLock { $0 } == ["no other member was found: going on with what is here", "caught up with the cluster"])
    }

    @Test("watch: a copy is followed from its first byte until it is installed, and the log has a line now and then")
    func copy() {
        var watch = watch()
        let giver = Address(ipv4: 0x7F00_0001, port: 2)
        watch.hear(.snapshot(.begun(giver: giver, offset: 0, databaseBytes: 1_000)), now: .zero)
        for second in 1...25 {
            watch.hear(CopyTask.write(offset: UInt64(second - 1) * 2, [0, 0]), now: .zero + .seconds(second))
        }
        #expect(watch.copies.progress?.bytes == 50 && watch.copies.progress?.isInstalling == false)
        #expect(lines.all.withLock { $0 }.count { $0.hasSuffix("on its way") } == 2)
        watch.hear(CopyTask.install, now: .zero + .seconds(25))
        #expect(watch.copies.progress?.isInstalling == true)
        watch.hear(.snapshot(.installed(giver: giver, bytes: 50)), now: .zero + .seconds(26))
        #expect(watch.copies.progress == nil)
    }

    @Test(
        "watch: a copy that is resumed has what had come, and one that is given up or dropped is shown no more", arguments: [false, true])
    func copyEnds(isDropped: Bool) {
        var watch = watch()
        watch.hear(.snapshot(.begun(giver: Address(ipv4: 0x7F00_0001, port: 2), offset: 300, databaseBytes: 1_000)), now: .zero)
        #expect(watch.copies.progress?.bytes == 300)
        if isDropped {
            watch.hear(CopyTask.dropTaken, now: .zero)
        } else {
            watch.hear(.snapshot(.abandoned(reason: "damaged")), now: .zero)
        }
        #expect(watch.copies.progress == nil)
    }

    @Test("watch: other schema files are advised only where a table or column is known to be missing")
    func advice() {
        #expect(NodeSight(waitingVersions: 2).unfitting?.contains("patina reload") == false)
        #expect(NodeSight(waitingVersions: 2, waitingReason: "unknown table t").unfitting?.contains("patina reload") == true)
    }

    @Test("watch: one thing that waits is not many")
    func singular() {
        let (one, two) = (NodeSight(waitingVersions: 1, heldValues: 1), NodeSight(waitingVersions: 2, heldValues: 2))
        #expect(one.unfitting?.hasPrefix("1 transaction of") == true && one.refusal?.hasPrefix("1 value or row of") == true)
        #expect(two.unfitting?.hasPrefix("2 transactions of") == true && two.refusal?.hasPrefix("2 values or rows of") == true)
    }

    @Test("watch: a copy, and being alone, are problems")
    func problems() {
        var watch = watch()
        #expect(watch.symptoms(NodeSight()) == [])
        watch.hear(.resolveClone(Parting(step: .renumber, floor: 1, copy: 1, address: nil)), now: .zero)
        let problems = watch.symptoms(NodeSight(isAlone: true, expectsOthers: true)).map(\.text)
        #expect(problems.map { $0.prefix(23) } == ["no other member answers", "another process had thi"])
    }
}
