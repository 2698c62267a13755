import Glibc
import PatinaProtocol
import Synchronization
import Testing

@testable import PatinaIO

/// An actor that lives on a loop.
private actor Resident {
    nonisolated let loop: EventLoop
    private(set) var count = 0

    init(loop: EventLoop) { self.loop = loop }

    nonisolated var unownedExecutor: UnownedSerialExecutor { loop.asUnownedSerialExecutor() }

    func add() -> Bool {
        count += 1
        return loop.isCurrent
    }
}

@Suite struct EventLoopTests {
    @Test("event loop: work of many threads is done on its thread, each thread's in order, and none is lost")
    func work() async throws {
        let loop = try EventLoop.start(named: "test")
        let (threads, each) = (4, 20_000)
        let seen = Monitor([[Int]](repeating: [], count: threads))
        for thread in 0..<threads {
            startThread(named: "adder") {
                for number in 0..<each {
                    loop.execute {
                        let isCurrent = loop.isCurrent
                        seen.withLockBroadcasting { $0[thread].append(isCurrent ? number : -1) }
                    }
                }
            }
        }
        let result: [[Int]] = await withCheckedContinuation { continuation in
            startThread(named: "judge") {
                continuation.resume(returning: seen.wait { $0.allSatisfy { $0.count == each } ? $0 : nil })
            }
        }
        for numbers in result { #expect(numbers == Array(0..<each)) }
        await loop.stop()
    }

    @Test("event loop: tasks that prefer it, and actors that live on it, run there, and come back there after waiting elsewhere")
    func executor() async throws {
        let loop = try EventLoop.start(named: "test")
        let resident = Resident(loop: loop)
        let places = await Task(executorPreference: loop) {
            var places = [loop.isCurrent, await resident.add()]
            for _ in 0..<100 {
                await withCheckedContinuation { continuation in startThread(named: "elsewhere") { continuation.resume() } }
                places.append(loop.isCurrent)
            }
            return places
        }.value
        #expect(places == [Bool](repeating: true, count: 102))
        #expect(await resident.add())
        #expect(await resident.count == 2)
        #expect(try await loop.submit { resident.assumeIsolated { $0.loop.isCurrent } })
        #expect(!loop.isCurrent)
        await loop.stop()
    }

    @Test("event loop: deadlines fire by time, then in the order in which they were asked for; cancelled ones do not")
    func deadlines() async throws {
        let loop = try EventLoop.start(named: "test")
        let fired: [Int] = await withCheckedContinuation { continuation in
            loop.execute {
                let start = Instant.now
                var fired: [Int] = []
                for (number, offset) in [3, 1, 2, 1, 3].enumerated() {
                    loop.schedule(at: start + .milliseconds(offset)) { fired.append(number) }
                }
                loop.schedule(at: start + .milliseconds(1)) { fired.append(-1) }.cancel()
                // More than the loop keeps before it throws cancelled ones out.
                for _ in 0..<1_000 { loop.schedule(at: start + .milliseconds(2)) { fired.append(-2) }.cancel() }
                loop.schedule(at: start + .milliseconds(4)) { continuation.resume(returning: fired) }
            }
        }
        #expect(fired == [1, 3, 2, 0, 4])
        await loop.stop()
    }

    @Test("event loop: what it was given before it stops is done, what comes later is dropped")
    func stop() async throws {
        let loop = try EventLoop.start(named: "test")
        let count = Atomic<Int>(0)
        for _ in 0..<1_000 {
            loop.execute { loop.execute { count.add(1, ordering: .relaxed) } }
        }
        await loop.stop()
        #expect(count.load(ordering: .relaxed) == 1_000)
        loop.execute { count.add(1, ordering: .relaxed) }
        await #expect(throws: CancellationError.self) { try await loop.submit { true } }
        #expect(count.load(ordering: .relaxed) == 1_000)
    }

    @Test("event loop: a descriptor's handler is called while it is ready and wanted, and when the other side hangs up")
    func descriptors() async throws {
        let loop = try EventLoop.start(named: "test")
        var ends: [CInt] = [-1, -1]
        try #require(socketpair(AF_UNIX, CInt(SOCK_STREAM.rawValue), 0, &ends) == 0)
        let (near, far) = (ends[0], ends[1])
        let readiness: [Readiness] = try await withCheckedThrowingContinuation { continuation in
            loop.execute {
                do {
                    var seen: [Readiness] = []
                    var watch: Watch?
                    watch = try loop.watch(near, for: .writable) { ready in
                        seen.append(ready)
                        switch seen.count {
                        case 1:
                            watch?.interest = .readable
                            write(far, "x", 1)
                        case 2:
                            var byte: UInt8 = 0
                            read(near, &byte, 1)
                            watch?.interest = .hungUp
                            close(far)
                        default:
                            watch?.cancel()
                            close(near)
                            continuation.resume(returning: seen)
                        }
                    }
                } catch {
                    continuation.resume(throwing: error)
                }
            }
        }
        try #require(readiness.count == 3)
        #expect(readiness[0] == .writable)
        #expect(readiness[1] == .readable)
        #expect(readiness[2].contains(.hungUp))
        await loop.stop()
    }

    @Test("event loop: work that was left keeps its place before what follows, and is done when the loop is woken for it")
    func left() async throws {
        let loop = try EventLoop.start(named: "test")
        let seen = Monitor<[Int]>([])
        for round in 0..<200 {
            let done = OneShot<Void>()
            loop.leave { seen.withLock { $0.append(2 * round) } }
            let last: @Sendable () -> Void = {
                seen.withLock { $0.append(2 * round + 1) }
                done.complete(())
            }
            if round.isMultiple(of: 2) {
                loop.execute(last)
            } else {
                loop.leave(last)
                loop.wakeForWork()
            }
            try #require(await done.wait(atMost: .seconds(60)) != nil)
        }
        #expect(seen.withLock { $0 } == Array(0..<400))
        await loop.stop()
    }
}
