// Goal: what is pending is what the store was given and has not answered for, within bounds.

import Testing

@testable import PatinaCore
@testable import PatinaProtocol

@Suite struct ApplyQueueTests {
    private func limits(chunks: Int = 100, bytes: Int = 1_000, batch: Int = 3) -> Limits {
        var limits = Limits()
        limits.pendingChunks = chunks
        limits.pendingBytes = bytes
        limits.applyBatchChunks = batch
        return limits
    }

    private func chunk(_ version: UInt64, bytes: Int = 10) -> Chunk { Sample.chunk(1, version, body: Array(repeating: 1, count: bytes)) }

    @Test("intake: chunks leave in batches, in order, and are pending until the store has answered")
    func batches() {
        var applyQueue = ApplyQueue(limits: limits())
        for version in UInt64(1)...4 { _ = applyQueue.offer(chunk(version)) }
        #expect(
            applyQueue.nextOperation(token: StoreToken(1))
                == .apply(chunks: [chunk(1), chunk(2), chunk(3)], empties: []))
        applyQueue.checkInvariants()
        #expect(applyQueue.contains(Sample.id(1, 1)))
        let answered = applyQueue.answered(StoreToken(1))
        #expect(answered?.chunks.map(\.version) == [1, 2, 3])
        #expect(!applyQueue.contains(Sample.id(1, 1)) && applyQueue.contains(Sample.id(1, 4)))
        #expect(applyQueue.bytes == 10)
        #expect(applyQueue.nextOperation(token: StoreToken(2)) == .apply(chunks: [chunk(4)], empties: []))
        #expect(applyQueue.nextOperation(token: StoreToken(3)) == nil)
        let unknown = applyQueue.answered(StoreToken(9))
        #expect(unknown == nil)
        applyQueue.checkInvariants()
    }

    @Test("intake: a chunk that is pending is not taken twice, and is taken again once it is not")
    func pending() {
        var applyQueue = ApplyQueue(limits: limits())
        var verdicts = [applyQueue.offer(chunk(1)), applyQueue.offer(chunk(1))]
        _ = applyQueue.nextOperation(token: StoreToken(1))
        verdicts.append(applyQueue.offer(chunk(1)))
        _ = applyQueue.answered(StoreToken(1))
        verdicts.append(applyQueue.offer(chunk(1)))
        #expect(verdicts == [.taken, .pending, .pending, .taken])
        applyQueue.checkInvariants()
    }

    @Test("intake: bounds of chunks and bytes hold, a chunk beyond all bounds is taken alone")
    func bounds() {
        var few = ApplyQueue(limits: limits(chunks: 2))
        #expect(
            [few.offer(chunk(1)), few.offer(chunk(2)), few.offer(chunk(3)), few.offer(chunk(2))] == [
                .taken, .taken, .full(.pendingChunks), .pending,
            ])
        few.checkInvariants()
        var light = ApplyQueue(limits: limits(bytes: 25))
        #expect(
            [light.offer(chunk(1)), light.offer(chunk(2)), light.offer(chunk(3)), light.offer(chunk(1))] == [
                .taken, .taken, .full(.pendingBytes), .pending,
            ])
        var tiny = ApplyQueue(limits: limits(bytes: 5))
        #expect([tiny.offer(chunk(1)), tiny.offer(chunk(2))] == [.taken, .full(.pendingBytes)])
        tiny.checkInvariants()
    }
}
