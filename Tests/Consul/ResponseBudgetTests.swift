// Goal: however many ask for long answers, the memory that they take has a bound, and all of them get one.

import Synchronization
import Testing

@testable import PatinaConsul

@Suite struct ResponseBudgetTests {
    private struct Counts {
        var (making, mostMaking, held, mostHeld, answers) = (0, 0, 0, 0, 0)
    }

    @Test("long answers: one is put together at a time, and none beside too many that wait for their clients")
    func turns() async {
        let room = ResponseBudget(limit: 100)
        let counts = ResponseBudgetTests.Box()
        await withTaskGroup(of: Void.self) { group in
            for _ in 0..<200 {
                group.addTask {
                    var place = await room.enter()
                    counts.change { counts in
                        counts.making += 1
                        counts.mostMaking = max(counts.mostMaking, counts.making)
                    }
                    await Task.yield()
                    counts.change { $0.making -= 1 }
                    if place?.made(60, isLong: true) == false {
                        place = nil
                        place = await room.enter(isLong: true)
                        #expect(place?.made(60, isLong: true) != false)
                    }
                    counts.change { counts in
                        counts.held += 60
                        counts.mostHeld = max(counts.mostHeld, counts.held)
                    }
                    for _ in 0..<5 { await Task.yield() }
                    counts.change { counts in
                        counts.held -= 60
                        counts.answers += place == nil ? 0 : 1
                    }
                    withExtendedLifetime(place) {}
                }
            }
        }
        let found = counts.change { $0 }
        #expect(found.mostMaking == 1 && found.mostHeld <= 120 && found.answers == 200, "\(found)")
    }

    @Test("long answers: clients that stop reading hold up no short ones")
    func stalled() async throws {
        let room = ResponseBudget(limit: 100)
        var stalled = await room.enter()
        #expect(stalled?.made(200, isLong: true) == true)
        let short = try #require(await room.enter())
        #expect(short.made(10, isLong: false))
        var long = await room.enter()
        #expect(long?.made(60, isLong: true) == false)
        long = nil
        let next = Task { await room.enter(isLong: true)?.made(60, isLong: true) }
        // A later response that turns out to be short goes first.
        #expect(await room.enter()?.made(10, isLong: false) == true)
        withExtendedLifetime(stalled) {}
        stalled = nil
        #expect(await next.value == true)
        withExtendedLifetime(short) {}
    }

    private final class Box: Sendable {
        private let counts = Mutex(Counts())
        @discardableResult func change<Result: Sendable>(_ body: (inout Counts) -> Result) -> Result { counts.withLock { body(&$0) } }
    }
}
