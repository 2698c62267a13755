import PatinaAccess
import PatinaLogging
import Synchronization
import Testing

@testable import PatinaRuntime

@Suite struct RuntimeHealthTests {
    private final class Lines: Sendable {
        let all = Mutex<[String]>([])
    }

    private let lines = Lines()
    private var logger: Logger {
        Logger(label: "test") { [lines] record in
            if let kind = record.metadata["kind"] { lines.all.withLock { $0.append("\(kind) \(record.message)") } }
        }
    }
    private var logged: [String] { lines.all.withLock { $0 } }

    @Test("health problems: a runtime logs one without being asked, and reports it with those of the listeners")
    func runtime() async throws {
        let directory = try TemporaryDirectory()
        var configuration = RuntimeConfiguration.forTest(directory.file("a.db"))
        configuration.healthSettings.freeBytes = 1 << 60
        configuration.healthSettings.behind = .seconds(1)
        let runtime = try await NodeRuntime.start(configuration, logger: logger)
        try await eventually("the log has it") { logged.contains { $0.hasPrefix("disk health problem: the disk of") } }
        runtime.addHealthCheck { [Symptom(.certificate, "it ends")] }
        runtime.addHealthCheck { [Symptom(.other, "another source")] }
        let healthProblems = await runtime.healthProblems()
        #expect(healthProblems.map(\.kind) == [.disk, .certificate, .other] && healthProblems.allSatisfy { $0.since != nil })
        #expect(await runtime.status()?.problems.count == 3)
        await runtime.shutdown()
        #expect(await runtime.healthProblems() == [])
    }
}
