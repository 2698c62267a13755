import PatinaHost
import PatinaProtocol
import PatinaStore
import Testing

@testable import PatinaRuntime

@Suite struct WriterQueueTests {
    private func job(_ id: JobID) -> WriterJob { WriterJob(id: id, timeout: nil, work: .alone { _ in }, abandon: { _ in }) }

    private func fill(_ queue: inout WriterQueue, _ lane: WriterQueue.Lane, _ count: Int) -> [JobID] {
        (0..<count).map { _ in
            let id = JobID.next()
            let isAccepted = queue.append(job(id), to: lane)
            #expect(isAccepted)
            return id
        }
    }

    private func drain(_ queue: inout WriterQueue) -> [JobID] {
        var order: [JobID] = []
        while let job = queue.next() { order.append(job.id) }
        return order
    }

    private func bounds(_ change: (inout WriterLimits) -> Void) -> WriterLimits {
        var bounds = WriterLimits()
        change(&bounds)
        return bounds
    }

    @Test("writer queue: what waits at the end of a lease runs before the next lease, and what comes later does not")
    func oneLeaseAtMost() throws {
        var queue = WriterQueue(bounds: .init())
        let leases = (0..<3).map { _ in JobID.next() }
        for id in leases {
            var lease = job(id)
            lease.leaseHolder = "a test"
            _ = queue.append(lease, to: .local)
        }
        var order = [queue.next()?.id]
        let (writes, merges) = (fill(&queue, .local, 1), fill(&queue, .operation, 2))
        let first = queue.next()
        #expect(first?.id == merges[0] && queue.preemptsOperation)
        queue.putBack(try #require(first))
        let (lateWrites, lateMerges) = (fill(&queue, .local, 1), fill(&queue, .operation, 1))
        order += [queue.next()?.id, queue.next()?.id]
        #expect(!queue.preemptsOperation)
        let expected = [leases[0], writes[0], merges[0], merges[1], leases[1], lateMerges[0], lateWrites[0], leases[2]]
        let found = order.compactMap(\.self) + drain(&queue)
        #expect(found == expected)
    }

    @Test("writer queue: control before local before operation, each in order of arrival")
    func order() {
        var queue = WriterQueue(bounds: .init())
        let operations = fill(&queue, .operation, 3)
        let local = fill(&queue, .local, 3)
        let control = fill(&queue, .control, 2)
        let order = drain(&queue)
        #expect(order == control + local + operations)
        #expect(queue.isEmpty)
    }

    @Test("writer queue: parked transactions block nothing, can be cancelled, run again when due, and are given up in the end")
    func parked() throws {
        var queue = WriterQueue(bounds: bounds { $0.local = 2 })
        let ids = [JobID.next(), .next(), .next()]
        #expect(ids.map { queue.park(job($0), now: .zero) } == [true, true, false])
        #expect(queue.isEmpty && queue.nextRetry == Instant.zero + WriterQueue.retryDelays.lowerBound)
        #expect(queue.removeLocal(ids[1])?.id == ids[1])
        let others = fill(&queue, .local, 2)
        queue.unpark(dueAt: .zero)
        #expect(drain(&queue) == others)
        queue.unpark(dueAt: queue.nextRetry)
        let next = queue.next()
        let retried = try #require(next)
        #expect(retried.id == ids[0])
        #expect(queue.park(retried, now: Instant.zero + WriterQueue.retryLimit) == false)
    }

    @Test("writer queue: delayed transactions are bounded, can be cancelled, block nothing, and run in order afterwards")
    func delayed() {
        var queue = WriterQueue(bounds: bounds { $0.local = 3 })
        var starting = HostView()
        starting.wait = .allWrites
        _ = queue.setGate(.init(starting))
        let local = fill(&queue, .local, 3)
        let isAccepted = queue.append(WriterJob(id: .next(), timeout: nil, work: .alone { _ in }) { _ in }, to: .local)
        #expect(!isAccepted && queue.isEmpty && !queue.hasWrites)
        let others = fill(&queue, .control, 1) + fill(&queue, .operation, 1)
        let (meanwhile, cancelled) = (drain(&queue), queue.removeLocal(local[1]))
        #expect(meanwhile == others && cancelled?.id == local[1])
        _ = queue.setGate(.init())
        let later = fill(&queue, .local, 1)
        let order = drain(&queue)
        #expect(order == [local[0], local[2]] + later)
    }

    @Test("writer queue: a waiting merge gets its turn after a streak of local transactions (streak 4)")
    func streak() {
        var queue = WriterQueue(bounds: bounds { $0.localStreak = 4 })
        let local = fill(&queue, .local, 10)
        let operations = fill(&queue, .operation, 2)
        var expected = Array(local[0..<4])
        expected.append(operations[0])
        expected += local[4..<8]
        expected.append(operations[1])
        expected += local[8...]
        let order = drain(&queue)
        #expect(order == expected)
    }

    @Test("writer queue: local transactions before a merge arrives do not count as a streak")
    func streakStartsWithTheWait() {
        var queue = WriterQueue(bounds: bounds { $0.localStreak = 2 })
        _ = fill(&queue, .local, 5)
        for _ in 0..<3 { _ = queue.next() }
        let operation = fill(&queue, .operation, 1)[0]
        let order = drain(&queue)
        #expect(order.firstIndex(of: operation) == 2)
    }

    @Test("writer queue: a merge that has given way is the first of its lane, behind those who waited (streak 3)")
    func returned() throws {
        var queue = WriterQueue(bounds: bounds { $0.localStreak = 3 })
        let operations = fill(&queue, .operation, 2)
        let next = queue.next()
        let merge = try #require(next)
        let local = fill(&queue, .local, 4)
        queue.putBack(merge)
        #expect(queue.hasCallers && !queue.isEmpty)
        let order = drain(&queue)
        #expect(order == Array(local[..<3]) + [operations[0], local[3], operations[1]])
        queue.putBack(merge)
        let isEmpty = queue.isEmpty
        let left = queue.removeAll(in: .operation).map(\.id)
        #expect(!isEmpty && left == [operations[0]] && queue.isEmpty)
    }

    @Test("writer queue: full lanes refuse, and take again after a removal (bounds 2 and 1)")
    func bounds() {
        var queue = WriterQueue(bounds: bounds { ($0.local, $0.operations) = (2, 1) })
        let local = fill(&queue, .local, 2)
        _ = fill(&queue, .operation, 1)
        let late = JobID.next()
        let isLocalAccepted = queue.append(job(late), to: .local)
        let isOperationAccepted = queue.append(job(.next()), to: .operation)
        #expect(!isLocalAccepted && !isOperationAccepted)
        let (removed, again) = (queue.removeLocal(local[0]), queue.removeLocal(local[0]))
        #expect(removed?.id == local[0])
        #expect(again == nil)
        let isLateAccepted = queue.append(job(late), to: .local)
        #expect(isLateAccepted)
        let rest = queue.removeAll(in: .local).map(\.id)
        #expect(rest == [local[1], late])
        #expect(queue.localCount == 0)
    }

    @Test("writer queue: a group takes transactions that follow each other, and ends where something else comes next")
    func group() {
        var queue = WriterQueue(bounds: bounds { $0.localStreak = 3 })
        var transactions: [JobID] = []
        for _ in 0..<4 {
            let id = JobID.next()
            transactions.append(id)
            let isAccepted = queue.append(WriterJob(id: id, timeout: nil, work: .transaction([]) { _ in }, abandon: { _ in }), to: .local)
            #expect(isAccepted)
        }
        let other = fill(&queue, .local, 1)[0]
        let operation = fill(&queue, .operation, 1)[0]
        let first = queue.next()
        #expect(first?.id == transactions[0])
        var grouped: [JobID] = []
        while let job = queue.nextOfGroup() { grouped.append(job.id) }
        #expect(grouped == Array(transactions[1...]))
        // The group was longer than a streak may be.
        let rest = drain(&queue)
        #expect(rest == [operation, other])
        let late = JobID.next()
        _ = queue.append(WriterJob(id: late, timeout: nil, work: .transaction([]) { _ in }, abandon: { _ in }), to: .local)
        _ = fill(&queue, .control, 1)
        let none = queue.nextOfGroup()
        #expect(none?.id == nil)
    }
}
