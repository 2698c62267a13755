// Goal: a child's exit status is known, whatever this process inherited from its parent, and no child inherits the agent's tokens.

import Glibc
import Testing

@testable import PatinaIO

@Suite("Programs that are run")
struct SpawnTests {
    /// A child's environment, one variable per line.
    private func variables(_ environment: [String: String], keepsSecrets: Bool) throws -> Set<Substring> {
        var ends: [CInt] = [-1, -1]
        try #require(pipe(&ends) == 0)
        defer { close(ends[0]) }
        let child = try spawnProcess("/usr/bin/env", [], environment: environment, keepsSecrets: keepsSecrets, output: ends[1])
        close(ends[1])
        var text: [UInt8] = []
        var buffer = [UInt8](repeating: 0, count: 4_096)
        while case let count = read(ends[0], &buffer, buffer.count), count > 0 { text += buffer[..<count] }
        #expect(waitForProcess(child, atMost: .seconds(60)).status == 0)
        return Set(String(decoding: text, as: UTF8.self).split(separator: "\n"))
    }

    @Test("children: tokens of the agent's are not passed on, everything else is")
    func secrets() throws {
        let secrets = [
            "API__AUTHORIZATION__BEARER_TOKEN", "api__authz__bearer", "API__CONSUL__TOKEN", "CONSUL__CLIENT__TOKEN", "PATINA_API_TOKEN",
        ]
        let others = ["PATH", "DB__PATH", "API__BIND_ADDR", "MY__TOKEN", "VAULT_TOKEN"]
        let environment = Dictionary(uniqueKeysWithValues: (secrets + others).map { ($0, "x") })
        #expect(try variables(environment, keepsSecrets: false) == Set(others.map { "\($0)=x" }))
        #expect(try variables(environment, keepsSecrets: true) == Set((secrets + others).map { "\($0)=x" }))
    }

    @Test("children: orphans are reaped, but no child that a caller waits for")
    func orphans() throws {
        // As for process 1: the system gives them to us.
        typealias Control = @convention(c) (CInt, UInt, UInt, UInt, UInt) -> CInt
        let control = unsafeBitCast(try #require(dlsym(nil, "prctl")), to: Control.self)
        let adoptsOrphans: CInt = 36
        try #require(control(adoptsOrphans, 1, 0, 0, 0) == 0)
        defer { _ = control(adoptsOrphans, 0, 0, 0, 0) }
        let parent = try spawnProcess("/bin/sh", ["-c", "/bin/true & exit 3"], environment: [:])
        #expect(waitForProcess(parent, atMost: .seconds(60)).status == 0x300)
        while OrphanReaper.reap() == 0 { sched_yield() }
        let child = try spawnProcess("/bin/sh", ["-c", "exit 4"], environment: [:])
        var information = siginfo_t()
        #expect(waitid(P_PID, id_t(child), &information, WEXITED | CInt(WNOWAIT)) == 0)
        #expect(OrphanReaper.reap() == 0)
        #expect(waitForProcess(child, atMost: .seconds(60)).status == 0x400)
    }

    @Test("children: while the system looks for one program, others run, and no child is taken for an orphan")
    func hangingStart() throws {
        let code = OrphanReaper.start { _ -> CInt in
            // As if its file lay on a mount that hangs.
            let other = try? spawnProcess("/bin/sh", ["-c", "exit 5"], environment: [:])
            #expect(OrphanReaper.reap() == 0)
            return other.flatMap { waitForProcess($0, atMost: .seconds(60)).status } ?? -1
        }
        #expect(code == 0x500)
    }

    @Test("children: the exit code is known, also where SIGCHLD was ignored from the start")
    func ignoredSignal() throws {
        signal(SIGCHLD, SIG_IGN)
        let process = try spawnProcess("/bin/sh", ["-c", "exit 2"], environment: [:])
        #expect(waitForProcess(process, atMost: .seconds(60)).status == 0x200)
        // A process that is not our child has no exit status.
        #expect(waitForProcess(process, atMost: .seconds(60)).status == nil)
    }
}
