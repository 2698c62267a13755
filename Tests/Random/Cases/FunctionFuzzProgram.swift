import Glibc
import PatinaStore

/// Runs `FunctionFuzzer` as a process of its own, with a budget for queries, and prints the seed and the call that crash or hang it.
public enum FunctionFuzzProgram {
    private static let queryBytes = 128 << 20
    /// A case that takes longer counts as hanging.
    private static let caseSeconds: UInt32 = 120
    private static let failureLimit = 20

    /// The call that is running. A signal handler may not allocate, so it is kept as bytes.
    nonisolated(unsafe) private static let running = UnsafeMutableRawBufferPointer.allocate(byteCount: 4_096, alignment: 1)
    nonisolated(unsafe) private static var runningCount = 0

    /// Exits with 1 when a case failed.
    public static func run(calls: Int, firstSeed: UInt64) -> Never {
        guard QueryMemory.bound(to: queryBytes) else { finish("SQLite was used before its memory could be bounded", status: 1) }
        reportSignals()
        let fuzzer: FunctionFuzzer
        do { fuzzer = try FunctionFuzzer(hasLargeValues: true, announce: note) } catch { finish("no store: \(error)", status: 1) }
        var (seed, failures) = (firstSeed, 0)
        while fuzzer.counts.calls < calls, failures < failureLimit {
            alarm(caseSeconds)
            do { try fuzzer.run(seed: seed) } catch {
                print("FAILED \(error)")
                fflush(nil)
                failures += 1
            }
            seed += 1
        }
        let counts = fuzzer.counts
        finish(
            "seeds \(firstSeed) to \(seed - 1): \(counts.calls) calls of \(counts.names.count) functions and tables, "
                + "\(counts.inSchemas) in indexes and generated columns; \(counts.refused) refused with an error; \(failures) cases failed",
            status: failures == 0 ? 0 : 1)
    }

    private static func finish(_ line: String, status: Int32) -> Never {
        print(line)
        exit(status)
    }

    private static func note(_ call: String) {
        let bytes = "\nThe process ended in this call (to repeat it: random-cases 1 SEED sql):\n\(call)".utf8.prefix(running.count - 1)
        running.copyBytes(from: bytes)
        runningCount = bytes.count + 1
        running[runningCount - 1] = UInt8(ascii: "\n")
    }

    private static func reportSignals() {
        // A stack that has overflowed has no space for the handler.
        let size = 1 << 16
        var stack = stack_t(ss_sp: .allocate(byteCount: size, alignment: 16), ss_flags: 0, ss_size: size)
        sigaltstack(&stack, nil)
        var action = sigaction()
        action.sa_flags = SA_ONSTACK
        action.__sigaction_handler.sa_handler = { number in
            _ = write(STDERR_FILENO, FunctionFuzzProgram.running.baseAddress, FunctionFuzzProgram.runningCount)
            signal(number, SIG_DFL)
            raise(number)
        }
        for number in [SIGSEGV, SIGBUS, SIGILL, SIGTRAP, SIGFPE, SIGABRT, SIGALRM] { sigaction(number, &action, nil) }
    }
}
