import Glibc
import Testing

@testable import PatinaIO

@Suite struct SignalTests {
    @Test("signals: a loop is notified of those that it watches")
    func signals() async throws {
        let loop = try EventLoop.start(named: "test")
        let seen: [CInt] = try await withCheckedThrowingContinuation { continuation in
            loop.execute {
                do {
                    var seen: [CInt] = []
                    var watch: SignalWatch?
                    watch = try SignalWatch([SIGUSR1, SIGUSR2], on: loop) { signal in
                        seen.append(signal)
                        if seen.count == 1 {
                            kill(getpid(), SIGUSR1)
                        } else {
                            watch?.cancel()
                            continuation.resume(returning: seen)
                        }
                    }
                    kill(getpid(), SIGUSR2)
                } catch {
                    continuation.resume(throwing: error)
                }
            }
        }
        #expect(seen == [SIGUSR2, SIGUSR1])
        await loop.stop()
    }
}
