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
        watch.hear(.part(Parting(step: .renumber, floor: 1, copy: 1, address: nil)), now: .zero)
        let problems = watch.symptoms(NodeSight(isAlone: true, expectsOthers: true)).map(\.text)
        #expect(problems.map { $0.prefix(23) } == ["no other member answers", "another process had thi"])
    }
}
