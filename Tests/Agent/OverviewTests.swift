// Goal: the view of the cluster names what is wrong once, the worst first, and people can read it at any size whatever members say.

import PatinaAccess
import PatinaHost
import PatinaJSON
import PatinaStore
import TestSupport
import Testing

@testable import PatinaAgent
@testable import PatinaCore
@testable import PatinaProtocol

@Suite struct OverviewTests {
    private static let now: Int64 = 1_800_000_000_000

    private static func actor(_ number: Int) -> ActorID { ActorID(high: UInt64(number) << 32, low: 1) }

    /// The first is this host.
    private static func host(
        _ number: Int, _ state: Member.State = .alive, region: String = "ams", name: String? = nil, at place: Int? = nil,
        _ change: (inout NodeHealth) -> Void = { _ in }
    ) -> HostReport {
        let record = MemberRecord(
            actor: actor(number), address: Address(ipv4: 0x0A00_0000 + UInt32(place ?? number), port: 4_001), generation: 1)
        let attributes = MemberAttributes(host: name ?? "host-\(number)", region: region)
        var report = HostReport(
            MemberReport(Member(record: record, incarnation: 0, state: state, roundTrip: .milliseconds(12), attributes: attributes)))
        var condition = NodeHealth()
        (condition.build, condition.freeBytes, report.reportedAt) = ("0.1.0", 40 << 30, now)
        change(&condition)
        (report.condition, report.isSelf, report.member.since, report.lastHeard) = (condition, number == 1, now - 300_000, now - 310_000)
        return report
    }

    private static func overview(_ reports: [HostReport], healthProblems: [HealthProblem] = []) -> JSONValue {
        var status = TelemetrySnapshot(actor: actor(1))
        (status.hosts, status.healthProblems) = (reports.markingReplaced(), healthProblems)
        return ClusterOverview(time: now, status: status).json
    }

    @Test("overview: a token sees keys, reasons and queries only of tables that it may read")
    func rights() {
        var (audit, status, reading) = (AuditStatus(), TelemetrySnapshot(actor: Self.actor(1)), DatabaseStatistics())
        var groups: [JSONValue] = []
        for table in ["mine", "other"] {
            audit.add(AuditStatus.Finding(table: table, key: PackedKey.encode([.text("\(table)-audited")])))
            groups.append(.members(("table", .string(table)), ("reason", .string("\(table)-why")), ("first_key", .string("\(table)-held"))))
        }
        for tables in [["mine"], ["mine", "other"], []] {
            var subscription = DatabaseStatistics.Subscription(id: "\(tables.count)", sql: tables.count == 1 ? "mine-query" : "other-query")
            subscription.tables = tables
            reading.subscriptions.append(subscription)
        }
        (status.audit, status.database) = (audit, reading)
        let overview = ClusterOverview(time: Self.now, status: status, unapplied: groups)
        func shown(reading tables: Rights.Tables) -> [String] {
            var rights = Rights(name: "token")
            (rights.administers, rights.read) = (true, tables)
            let text = String(decoding: overview.json(for: rights).json(), as: UTF8.self)
            return ["mine", "other"].flatMap { table in ["audited", "why", "held", "query"].map { "\(table)-\($0)" } }
                .filter { text.contains($0) }
        }
        #expect(shown(reading: .named([])) == [])
        #expect(shown(reading: .named(["mine"])) == ["mine-audited", "mine-why", "mine-held", "mine-query"])
        #expect(shown(reading: .all).count == 8)
    }

    private static func kinds(_ overview: JSONValue) -> [String?] { (overview["attention"]?.array ?? []).map { $0["kind"]?.string } }
    private static func healths(_ overview: JSONValue) -> [String?] { (overview["hosts"]?.array ?? []).map { $0["health"]?.string } }

    @Test("overview: hosts that have left or were replaced, and a moment's lack, need no attention")
    func calm() {
        let replaced = Self.host(3, .down, name: "host-4", at: 4)
        let view = Self.overview([Self.host(1), Self.host(2, .left), replaced, Self.host(4) { $0.behind = .seconds(2) }])
        #expect(view["health"] == .string("ok") && Self.kinds(view) == [] && Self.healths(view) == ["ok", "gone", "gone", "ok"])
        let lines = StatusText(view, width: 80, showsAll: false).lines
        #expect(
            lines.first == "All is well: 2 hosts." && lines.contains { $0.contains("replaced") } && !lines.contains { $0.contains("down") })
    }

    @Test("overview: an incoming snapshot is reported with its sender and progress")
    func copy() {
        let hosts = [Self.host(1), Self.host(2)]
        var status = TelemetrySnapshot(actor: Self.actor(1))
        func told() -> [String] {
            status.hosts = hosts
            let view = ClusterOverview(time: Self.now, status: status).json
            return StatusText(view, width: nil, showsAll: false).lines.filter { $0.contains("snapshot") }
        }
        #expect(told() == [])
        status.copy = SnapshotDownload(sender: Address(ipv4: 0x0A00_0002, port: 4_001), databaseBytes: 4 << 30, bytes: 300 << 20)
        #expect(told() == ["This host is receiving a snapshot from host-2: 300 MiB so far, of a database of 4.0 GiB."])
        status.copy?.isInstalling = true
        #expect(told() == ["This host is installing a snapshot from host-2 (300 MiB). Local transactions wait until that is done."])
    }

    @Test("overview: a replaced host stays gone when its successor leaves; one that fails where another has left is down")
    func succession() {
        for (goodbye, health) in [(Self.now, "gone"), (Self.now - 900_000, "critical")] {
            var left = Self.host(3, .left)
            left.member.since = goodbye
            let down = Self.host(2, .down, name: "host-3", at: 3)
            #expect(Self.healths(Self.overview([Self.host(1), down, left])) == ["ok", health, "gone"])
        }
    }

    @Test("overview: a host that is down is named once, although every member reports it")
    func down() {
        let said = HealthProblem(.cutOff, "host-3 is down since noon")
        let view = Self.overview([Self.host(1), Self.host(2) { $0.healthProblems = [said] }, Self.host(3, .down)], healthProblems: [said])
        #expect(view["health"] == .string("critical") && Self.kinds(view) == ["down"] && Self.healths(view) == ["ok", "ok", "critical"])
        #expect(view["problems"]?.array?.count == 1)
        let lines = StatusText(view, width: nil, showsAll: false).lines
        #expect(lines.contains("  host-3: for 5 min (since 07:55:00Z), last heard 5 min ago, 10.0.0.3:4001"))
    }

    @Test("overview: a host that is back makes no host critical, although its health problem is still open")
    func back() {
        let view = Self.overview([Self.host(1), Self.host(2)], healthProblems: [HealthProblem(.cutOff, "host-2 has gone, in other words")])
        #expect(view["health"] == .string("ok") && Self.kinds(view) == [])
    }

    @Test("overview: a host from the last run that no peer has reported is not shown as down")
    func unheard() {
        let view = Self.overview([Self.host(1), HostReport(MemberReport(Self.host(2, .down).member.member, standing: .unheard))])
        #expect(view["health"] == .string("warning") && Self.kinds(view) == ["unheard"])
    }

    @Test("overview: this host's isolation is listed before the hosts that it cannot reach")
    func alone() {
        var own = Self.host(1)
        own.obstacles = ["no other member answers: the network is down"]
        let healthProblems = [
            HealthProblem(.cutOff, "host-2 is down since noon", since: 1), HealthProblem(.cutOff, own.obstacles[0], since: 2),
        ]
        let view = Self.overview([own, Self.host(2, .down)], healthProblems: healthProblems)
        #expect(Self.kinds(view) == ["cut_off", "down"])
        #expect(view["hosts"]?.array?.first?["problems"] == .array([.healthProblem(healthProblems[1])]))
        #expect(Self.kinds(Self.overview([own])) == [], "before it is a trouble")
    }

    @Test("status: who is behind, by how much, since when and what to do stand before the hosts, the worst first")
    func behind() {
        let said = HealthProblem(.behind, "look at its disk", since: Self.now - 600_000)
        let view = Self.overview([
            Self.host(1), Self.host(2) { ($0.behind, $0.missingVersions, $0.hasCaughtUp) = (.seconds(70), 1, false) },
            Self.host(3) { ($0.behind, $0.missingVersions, $0.healthProblems) = (.seconds(180), 12_345, [said]) },
            Self.host(4) { $0.healthProblems = [HealthProblem(.disk, "the disk fills: make room")] },
        ])
        let lines = StatusText(view, width: 80, showsAll: false).lines
        #expect(lines[0] == "3 of 4 hosts need attention." && Self.kinds(view) == ["behind", "disk"])
        #expect(
            lines[3...6] == [
                "BEHIND (2)", "  host-3: 3 min behind, missing 12,345 versions, for 10 min (since 07:50:00Z)", "    look at its disk",
                "  host-2: 70 s behind, missing 1 version, catching up after startup",
            ])
        #expect(lines[7].hasPrefix("  What to do: ") && lines.contains("    the disk fills: make room"))
    }

    @Test("status: a thousand members fit a screen or two of 80 columns, and all are there when asked for")
    func thousand() {
        let view = Self.overview(
            (1...1_000).map { Self.host($0, $0 % 10 == 0 ? .down : .alive, region: "region-\($0 % 20)", name: "worker-\($0).example.com") })
        let (short, long) = (StatusText(view, width: 80, showsAll: false).lines, StatusText(view, width: 80, showsAll: true).lines)
        #expect(short.count < 50 && short.contains("  and 95 more: patina status --all"))
        #expect(long.count { $0.hasPrefix("worker-") } == 1_000)
        #expect((short + long).filter { $0.count > 80 } == [])
    }

    @Test("members: text that does not fit is printed below its host")
    func narrow() {
        let hosts = Self.overview([Self.host(1), Self.host(2, .down)])["hosts"]?.array ?? []
        for width in [40, 60, 80, 200] {
            let lines = HostTable(hosts, now: Self.now, width: width).lines(isComplete: true)
            #expect(lines.allSatisfy { $0.count <= width })
            let text = lines.joined().filter { $0 != " " }
            for part in ["10.0.0.2:4001", "ams", "0.1.0", "40GiB", "00000002", "lastheard5minago"] { #expect(text.contains(part)) }
        }
    }

    @Test("status: whatever members say is shown, not obeyed, and no number is too large")
    func strangers() {
        let evil = "a\u{1b}[2J\nb\u{202e}"
        var host = Self.host(2, region: evil, name: evil) {
            ($0.build, $0.behind, $0.missingVersions, $0.freeBytes) = (evil, .seconds(Int64.max), .max, .max)
            $0.healthProblems = [HealthProblem(.other, evil, since: .max), HealthProblem(.behind, evil, since: .min)]
        }
        host.reportedAt = .min
        for (others, showsAll) in [(0, false), (0, true), (40, false)] {
            let view = Self.overview([Self.host(1), host] + (0..<others).map { Self.host($0 + 3) })
            let text = StatusText(view, width: 80, showsAll: showsAll).lines.joined()
            #expect(text.contains(#"a\u{1b}[2J"#) && !text.unicodeScalars.contains { $0.value < 0x20 || $0.value == 0x202E })
        }
    }

    @Test("lag: by host up to 50 and by region above, the origin first", arguments: [50, 51])
    func matrix(count: Int) {
        var reports = (1...count).map { Self.host($0, region: $0 == 1 ? "ams" : "syd") }
        for (place, milliseconds) in [(1, 100), (2, 300), (3, 200)] {
            reports[place].lags = [
                ArrivalLag(.host(Self.actor(1)), median: .milliseconds(milliseconds), percentile99: .milliseconds(2 * milliseconds))
            ]
        }
        let lag = Self.overview(reports)["lag"]
        func cell(_ name: String, _ source: Int, _ target: Int) -> Double? { lag?[name]?.array?[source].array?[target].number }
        #expect(lag?["by"]?.string == (count == 50 ? "host" : "region") && lag?["places"]?.array?.count == (count == 50 ? 50 : 2))
        #expect([cell("p50", 0, 1), cell("p99", 0, 1), cell("p50", 1, 0)] == (count == 50 ? [0.1, 0.2, nil] : [0.2, 0.6, nil]))
    }

    @Test("overview: a minimal backend has its members and problems shown, and rows that it cannot count are unknown")
    func plainBackend() async throws {
        var backend = ScriptedBackend()
        backend.actor = Self.actor(1)
        backend.knownMembers = [Self.host(1), Self.host(2)].map(\.member.member)
        backend.reportedStatus?.healthProblems = [HealthProblem(.other, "something is odd")]
        backend.reportedStatus?.heldValues = 3
        backend.onQuery = { (_, _) async throws(StoreError) in throw .interrupted }
        let view = try #require(await ClusterStatusCollector(backend: backend).overview(withLags: false)).json
        #expect(Self.kinds(view) == ["other"] && Self.healths(view) == ["warning", "ok"] && view["database"] == .null)
        #expect(view["unapplied"]?["refused"]?.integer == 3 && view["unapplied"]?["groups"] == .null)
        backend.reportedStatus = nil
        #expect(await ClusterStatusCollector(backend: backend).overview(withLags: false) == nil)
    }
}
