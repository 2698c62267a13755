// Goal: a host says that its checks are current only while the tables have their results, and those results are fresh.
// Method: a registry on a store that can refuse writes. It is only opened, so no probe runs, and the test supplies the results.

import PatinaHost
import PatinaIO
import PatinaJSON
import PatinaProtocol
import PatinaStore
import TestSupport
import Testing

@testable import PatinaDiscovery
@testable import PatinaServices

@Suite struct CheckEvidenceTests {
    private static let ttl = #""TTL":"30s""#
    private static let probe = #""Args":["/bin/true"],"Interval":"10s","FailuresBeforeWarning":1,"FailuresBeforeCritical":3"#
    private static let (passing, critical) = (CheckResult(.passing, ""), CheckResult(.critical, "refused"))
    /// When the previous process stopped.
    private static let stop: Int64 = 1_000_000

    private func evidence(_ host: RegisteredHost) -> CheckEvidence? { host.reported.withLock { $0?.evidence } }

    private func status(_ host: RegisteredHost) throws -> String? { try host.checks().first?[1] }

    /// A host with the check `up`, which starts some seconds after its previous process has stopped.
    private func restarted(_ path: String, _ fields: String, _ stored: CheckResult, after seconds: Int64) async throws -> RegisteredHost {
        try Files.write(Array(#"{"services":[{"ID":"web","Name":"web","Checks":[{"CheckID":"up",\#(fields)}]}]}"#.utf8), to: path)
        let first = try RegisteredHost(path: path, now: { .zero }, wallClock: { Self.stop })
        await first.registry.open()
        try await first.registry.take(stored, of: "up")
        await first.registry.found(stored, of: "up")
        let timekeeper = Task { await first.registry.keepTimes() }
        timekeeper.cancel()
        await timekeeper.value
        return try RegisteredHost(path: path, tables: first.tables, now: { .zero }, wallClock: { Self.stop + seconds * 1_000 })
    }

    @Test("evidence: a worse result that is not stored is an error, is served from memory, and is stored later")
    func failedWrite() async throws {
        try await withDefinitions { path in
            let host = try await restarted(path, Self.ttl, Self.passing, after: 1)
            await host.registry.open()
            #expect(evidence(host) == .current(version: 0))
            host.tables.isBroken = true
            await #expect(throws: RegistryError.self) { try await host.registry.report("up", Self.critical) }
            var named = CheckEvidence.unpublished
            named.failures = [CheckEvidence.tag(ofCheck: "up", status: "critical")]
            #expect(host.reported.withLock { $0 } == OwnChecks(named, unstored: ["up": .init(status: "critical", output: "refused")]))
            host.tables.isBroken = false
            let deadline = Instant.now + .seconds(60)
            while evidence(host)?.state == .unpublished, Instant.now < deadline { try await Task.sleep(for: .milliseconds(10)) }
            let version = try #require(UInt64(try host.version()))
            var current = CheckEvidence.current(version: version)
            current.setbacks = [.init(tag: named.failures[0], version: version)]
            #expect(try status(host) == "critical" && host.reported.withLock { $0 } == OwnChecks(current))
            try await host.registry.report("up", Self.passing)
            #expect(evidence(host)?.setbacks == [])
        }
    }

    @Test("evidence: a drain or a deregistration is named while it waits, and then with its version", arguments: [true, false])
    func withdrawal(drains: Bool) async throws {
        try await withDefinitions { path in
            let host = try await restarted(path, Self.ttl, Self.passing, after: 1)
            await host.registry.open()
            await host.registry.enter("web")
            let request = Task { [registry = host.registry] in
                if drains { try await registry.setMaintenance(of: "web", true, reason: "") } else { try await registry.deregister("web") }
            }
            let deadline = Instant.now + .seconds(60)
            while evidence(host)?.failures == [], Instant.now < deadline { try await Task.sleep(for: .milliseconds(10)) }
            let tag = CheckEvidence.tag(ofCheck: drains ? "_service_maintenance:web" : "_deregistered:web", status: "critical")
            // Release 0.6.0 drops all instances of a host that is not current.
            #expect(evidence(host)?.failures == [tag] && evidence(host)?.isCurrent == true)
            await host.registry.leave("web")
            try await request.value
            #expect(evidence(host)?.isCurrent == true && evidence(host)?.setbacks.map(\.tag) == [tag])
        }
    }

    @Test("evidence: the doubt ends without a write if the check recovers first, or if a sync succeeds")
    func recovery() async throws {
        try await withDefinitions { path in
            let host = try await restarted(path, Self.ttl, Self.passing, after: 1)
            host.tables.isBroken = true
            await #expect(throws: RegistryError.self) { try await host.registry.report("up", Self.critical) }
            try await host.registry.report("up", Self.passing)
            #expect(evidence(host)?.isCurrent == true)
            for areStored in [false, true] {
                await host.registry.noteCopies(areStored: areStored)
                #expect(evidence(host)?.isCurrent == areStored)
            }
        }
    }

    @Test("evidence: a TTL that has expired since the stop is critical before the host is trusted (seconds)", arguments: [29, 30])
    func expiredTTL(seconds: Int64) async throws {
        try await withDefinitions { path in
            let host = try await restarted(path, Self.ttl, Self.passing, after: seconds)
            await host.registry.restore()
            #expect(evidence(host) == (seconds < 30 ? .current(version: 0) : .verifying))
            #expect(await host.registry.checks["up"]?.heardAt == .zero - .seconds(seconds))
            await host.registry.open()
            #expect(try status(host) == (seconds < 30 ? "passing" : "critical") && evidence(host)?.isCurrent == true)
        }
    }

    @Test("evidence: a TTL that expires during a restart waits for an update (seconds)", arguments: [14, 15])
    func missedUpdate(seconds: Int64) async throws {
        try await withDefinitions { path in
            let host = try await restarted(path, #""TTL":"12s""#, Self.passing, after: seconds)
            await host.registry.open()
            #expect(await host.registry.checks["up"]?.graceEnd == (seconds < 15 ? .zero + .seconds(10) : nil))
            #expect(try status(host) == (seconds < 15 ? "passing" : "critical") && evidence(host)?.isCurrent == true)
        }
    }

    @Test("evidence: the thresholds for failures protect only a fresh result (seconds)", arguments: [24, 25])
    func staleProbe(seconds: Int64) async throws {
        try await withDefinitions { path in
            let host = try await restarted(path, Self.probe, Self.passing, after: seconds)
            await host.registry.open()
            #expect(evidence(host) == (seconds < 25 ? .current(version: 0) : .verifying))
            for _ in 0..<2 {
                await host.registry.found(Self.critical, of: "up")
                #expect(try status(host) == (seconds < 25 ? "warning" : "critical") && evidence(host)?.isCurrent == true)
            }
        }
    }

    @Test("evidence: one success confirms a stale result without a write (stored)", arguments: [passing, critical])
    func confirmed(stored: CheckResult) async throws {
        try await withDefinitions { path in
            let host = try await restarted(path, Self.probe + #","SuccessBeforePassing":2"#, stored, after: 60)
            await host.registry.open()
            let version = try host.version()
            await host.registry.found(Self.passing, of: "up")
            #expect(try host.version() == version && evidence(host)?.isCurrent == true)
        }
    }

    @Test("evidence: a stale check without a new result fails, until its first success")
    func silentProbe() async throws {
        try await withDefinitions { path in
            let host = try await restarted(path, Self.probe + #","SuccessBeforePassing":3"#, Self.passing, after: 60)
            await host.registry.open()
            await host.registry.failUnverifiedChecks()
            #expect(try status(host) == "critical" && evidence(host)?.isCurrent == true)
            await host.registry.found(Self.passing, of: "up")
            #expect(try status(host) == "passing")
        }
    }

    @Test("evidence: a process without a result passes on the times that it has inherited (check)", arguments: [ttl, probe])
    func crashLoop(fields: String) async throws {
        try await withDefinitions { path in
            var host = try await restarted(path, fields, Self.passing, after: 10)
            for seconds in [20, 35] as [Int64] {
                await host.registry.restore()
                #expect(evidence(host)?.isCurrent == true)
                await host.registry.saveTimes(hasStopped: false)
                host = try RegisteredHost(path: path, tables: host.tables, now: { .zero }, wallClock: { Self.stop + seconds * 1_000 })
            }
            await host.registry.restore()
            #expect(evidence(host) == .verifying)
        }
    }

    @Test("evidence: an improvement that cannot be stored ends the verification too")
    func improvement() async throws {
        try await withDefinitions { path in
            let host = try await restarted(path, Self.probe, Self.critical, after: 60)
            await host.registry.open()
            host.tables.isBroken = true
            await host.registry.found(Self.passing, of: "up")
            #expect(
                host.reported.withLock { $0 } == OwnChecks(.current(version: 0), unstored: ["up": .init(status: "passing", output: "")]))
            await host.registry.stop()
        }
    }

    @Test("check times: a result is fresh for its TTL or for two intervals, and never if its age is unknown")
    func times() async throws {
        let (ttl, probe) = (
            try CheckDefinition(try JSONValue(json: Array(#"{"Name":"up",\#(Self.ttl)}"#.utf8))),
            try CheckDefinition(try JSONValue(json: Array(#"{"Name":"up",\#(Self.probe)}"#.utf8)))
        )
        func rest(_ times: CheckTimes?, _ check: CheckDefinition, after seconds: Int64...) -> [Int64?] {
            seconds.map { second in times.map { max(0, $0.remainingTime(of: check, wall: Self.stop + second * 1_000).components.seconds) } }
        }
        var times = CheckTimes(runningAt: Self.stop, hasStopped: true)
        #expect(rest(times, probe, after: -5, 0, 24, 25) == [0, 25, 1, 0] && rest(times, ttl, after: -4, 10, 30) == [30, 20, 0])
        times.expiries["up"] = Self.stop + 10_000
        #expect(rest(times, ttl, after: -5, 0, 10) == [0, 10, 0])
        #expect(times.timeToVerify(wall: Self.stop + 10_000) == .seconds(3) && times.timeToVerify(wall: Self.stop + 60_000) == .zero)
        #expect(times.timeToVerify(wall: Self.stop + 10_000, within: .zero) == .zero)
        // A process that was killed may have had an update after it wrote the file.
        times.hasStopped = false
        #expect(times.grace(of: ttl, wall: Self.stop) == .seconds(15) && times.grace(of: ttl, wall: Self.stop + 15_000) == nil)
        #expect(times.timeToVerify(wall: Self.stop + 10_000) == .zero)
        try await withDefinitions { [times] path in
            #expect(CheckTimes.read(AgentFile(path)) == nil)
            try AgentFile(path).replace(with: times.bytes, isDurable: false)
            #expect(CheckTimes.read(AgentFile(path)) == times)
            for damaged in ["", #"{"running_at":-9223372036854775808,"expiries":{"up":9223372036854775807}}"#] {
                try Files.write(Array(damaged.utf8), to: path)
                for check in [ttl, probe] { #expect(rest(CheckTimes.read(AgentFile(path)), check, after: 0) == [0]) }
            }
        }
    }
}
