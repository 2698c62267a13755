// Goal: the tables say what is registered at a host, whatever has become of them, and nothing is written that they say already.
// Method: a registry on the tables of a real store, in which rows are changed as crashes, backups and other hosts do.

import CSQLite
import PatinaIO
import PatinaJSON
import PatinaProtocol
import PatinaStore
import TestSupport
import Testing

@testable import PatinaDiscovery
@testable import PatinaServices

@Suite struct OwnRowsTests {
    private static let web = #"{"Name":"web","Port":81,"Tags":["a"],"Check":{"CheckID":"up","TTL":"1h"}}"#

    @Test("own rows: a missing table is recognised while the schema changes")
    func missingDuringDDL() {
        #expect(ServiceTables.isMissing(.sqlite(code: SQLITE_SCHEMA, message: "no such table: consul_details", sql: nil)))
        #expect(!ServiceTables.isMissing(.sqlite(code: SQLITE_SCHEMA, message: "database schema has changed", sql: nil)))
    }

    @Test(
        "own rows: one that differs in anything is written again, after a start and while the agent runs",
        arguments: [
            "UPDATE consul_services SET port = 80", "UPDATE consul_services SET address = '10.0.0.9', tags = '[]'",
            "DELETE FROM consul_services", "UPDATE consul_checks SET service_name = 'old', name = 'x'", "DELETE FROM consul_checks",
            "UPDATE consul_checks SET service_id = ''",
        ], [false, true])
    func differences(change: String, isRestart: Bool) async throws {
        try await withDefinitions { path in
            var host = try RegisteredHost(path: path)
            try await host.register(Self.web)
            let all = "SELECT port, address, tags, c.id, service_id, service_name, c.name, status FROM consul_services, consul_checks AS c"
            let wanted = try host.tables.texts(all)
            _ = try host.tables.transact([Statement(change)])
            #expect(try host.tables.texts(all) != wanted)
            if isRestart {
                host = try RegisteredHost(path: path, tables: host.tables)
                await host.registry.open()
            } else {
                await host.registry.reconcileRows()
            }
            #expect(try host.tables.texts(all) == wanted)
            let version = try host.version()
            await host.registry.reconcileRows()
            #expect(try host.version() == version)
        }
    }

    @Test("own rows: a status that peers bring back, or that could not be written, gives way to what was found")
    func status() async throws {
        try await withDefinitions { path in
            let host = try RegisteredHost(path: path)
            try await host.register(Self.web)
            try await host.registry.report("up", CheckResult(.passing, "fine"))
            // As after a restored backup: the last that this host had said.
            _ = try host.tables.transact([Statement("UPDATE consul_checks SET status = 'critical', output = 'then'")])
            await host.registry.reconcileRows()
            #expect(try host.checks() == [["up", "passing", "fine"]])
            host.tables.isBroken = true
            await #expect(throws: RegistryError.self) { try await host.registry.report("up", CheckResult(.critical, "gone")) }
            #expect(try host.checks() == [["up", "passing", "fine"]])
            host.tables.isBroken = false
            await host.registry.reconcileRows()
            #expect(try host.checks() == [["up", "critical", "gone"]])
            // Who has recovered before it could be written is well.
            host.tables.isBroken = true
            await #expect(throws: RegistryError.self) { try await host.registry.report("up", CheckResult(.passing, "again")) }
            try await host.registry.report("up", CheckResult(.critical, "gone"))
            host.tables.isBroken = false
            let version = try host.version()
            await host.registry.reconcileRows()
            #expect(try host.checks() == [["up", "critical", "gone"]])
            #expect(try host.version() == version)
        }
    }

    @Test("own rows: rows that were not registered here go once the other hosts are known, and rows that are not the agent's stay")
    func others() async throws {
        try await withDefinitions { path in
            let host = try RegisteredHost(path: path)
            try await host.register(Self.web)
            let rows = [("h", "own", "mine"), ("h", "copied", nil), ("h", "foreign", "patina"), ("other", "web", "patina")]
            for (node, id, source) in rows {
                let values: [Value] = [.text(node), .text(id), source.map { .text($0) } ?? .null]
                _ = try host.tables.transact([
                    Statement("INSERT INTO consul_services (node, id, source) VALUES (?, ?, ?)", .positional(values))
                ])
            }
            func others() throws -> [[String]] {
                try host.tables.texts("SELECT id FROM consul_services WHERE port = 0 ORDER BY node, id")
            }
            await host.registry.reconcileRows()
            #expect(try others() == [["copied"], ["foreign"], ["own"], ["web"]])
            await host.registry.checkHostNames()
            await host.registry.reconcileRows()
            #expect(try others() == [["copied"], ["own"], ["web"]])
        }
    }

    @Test("own rows: a reinstalled host deregisters what its predecessor had, but keeps a drain that its own node has written")
    func setUpAnew() async throws {
        try await withDefinitions { path in
            let host = try RegisteredHost(path: path)
            try await host.register(Self.web)
            try await host.registry.setMaintenance(of: "web", true, reason: "disk")
            try await host.registry.setMaintenance(of: nil, true, reason: "disk")
            let again = try RegisteredHost(path: "\(path)-new", tables: host.tables)
            await again.registry.open()
            // Its clone is still there, or another agent on the same machine.
            try host.tables.show(ActorID(high: 1, low: 1), host: "h", address: "10.0.0.2:1")
            await again.registry.checkHostNames()
            await again.registry.reconcileRows()
            #expect(try host.tables.texts("SELECT id FROM consul_services") == [["web"]])
            try host.tables.show(ActorID(high: 1, low: 1), host: "h", address: "10.0.0.2:1", .down)
            await again.registry.checkHostNames()
            await again.registry.reconcileRows()
            await again.registry.endForeignMaintenance()
            #expect(try host.tables.texts("SELECT id FROM consul_services").isEmpty)
            #expect(try host.checks().map { $0[0] } == ["_node_maintenance"])
        }
    }

    @Test("a service that comes back while others are deregistered stays")
    func recovering() async throws {
        try await withDefinitions { path in
            let host = try RegisteredHost(path: path)
            for name in ["a", "b", "c"] {
                try await host.register("{\"Name\":\"\(name)\",\"Check\":{\"TTL\":\"1h\",\"DeregisterCriticalServiceAfter\":\"1m\"}}")
            }
            // While the first is removed, one passes and one is registered again.
            host.tables.before = { statements in
                guard statements.contains(where: { $0.sql.hasPrefix("DELETE") }) else { return }
                host.tables.before = nil
                try? await host.registry.report("service:b", CheckResult(.passing, ""))
                try? await host.register(#"{"Name":"c","Check":{"TTL":"1h"}}"#)
            }
            await host.registry.reap(at: .now + .seconds(61))
            #expect(try host.tables.texts("SELECT id FROM consul_services ORDER BY id") == [["b"], ["c"]])
        }
    }

    @Test("own rows: a host that has a new name takes back what stands under the old one, unless another host has that now")
    func previousNames() async throws {
        try await withDefinitions { path in
            let first = try RegisteredHost(path: path, host: "old")
            await first.registry.open()
            try await first.register(Self.web)
            try await first.registry.setMaintenance(of: "web", true, reason: "disk")
            func hosts() throws -> [[String]] {
                try first.tables.texts("SELECT node FROM consul_services UNION SELECT node FROM consul_checks ORDER BY node")
            }
            let second = try RegisteredHost(path: path, host: "new", tables: first.tables)
            await second.registry.open()
            #expect(try hosts() == [["new"], ["old"]])
            await second.registry.checkHostNames()
            #expect(try hosts() == [["new"]])
            // What an operator said of the service is true of it still.
            await second.registry.reconcileRows()
            #expect(try first.checks().map { $0[0] } == ["_service_maintenance:web", "up"])
            // Its container is recreated once more, and the previous name now belongs to another host.
            try first.tables.show(ActorID(high: 1, low: 1), host: "new", address: "10.0.0.2:1")
            let third = try RegisteredHost(path: path, host: "third", tables: first.tables)
            await third.registry.open()
            await third.registry.checkHostNames()
            #expect(try hosts() == [["new"], ["third"]])
            #expect(third.registry.problems.withLock { $0 } == [])
        }
    }

    @Test("own rows: only what was copied from Consul goes once copying stops, also under a previous name")
    func copies() async throws {
        try await withDefinitions { path in
            let copying = try RegisteredHost(path: path, host: "old", syncsConsul: true)
            await copying.registry.open()
            func copy(_ node: String) throws {
                _ = try copying.tables.transact([
                    Statement("INSERT INTO consul_services (node, id) VALUES (?, 'web')", .positional([.text(node)])),
                    Statement("INSERT INTO consul_checks (node, id, service_id) VALUES (?, 'w', 'web')", .positional([.text(node)])),
                ])
            }
            func hosts() throws -> [[String]] {
                try copying.tables.texts("SELECT node FROM consul_services UNION SELECT node FROM consul_checks ORDER BY node")
            }
            for node in ["old", "new", "other"] { try copy(node) }
            _ = try copying.tables.transact([Statement("INSERT INTO consul_services (node, id, source) VALUES ('new', 'own', 'mine')")])
            await copying.registry.checkHostNames()
            #expect(try hosts() == [["new"], ["old"], ["other"]])
            let renamed = try RegisteredHost(path: path, host: "new", tables: copying.tables, syncsConsul: true)
            await renamed.registry.open()
            await renamed.registry.checkHostNames()
            #expect(try hosts() == [["new"], ["other"]])
            let off = try RegisteredHost(path: path, host: "new", tables: copying.tables)
            await off.registry.open()
            await off.registry.checkHostNames()
            #expect(try copying.tables.texts("SELECT node, id FROM consul_services ORDER BY node") == [["new", "own"], ["other", "web"]])
            #expect(try copying.tables.texts("SELECT node FROM consul_checks") == [["other"]])
            // Rows that an external sync writes from now on are left alone.
            try copy("new")
            let later = try RegisteredHost(path: path, host: "new", tables: copying.tables)
            await later.registry.open()
            await later.registry.checkHostNames()
            #expect(try copying.tables.texts("SELECT node FROM consul_checks ORDER BY node") == [["new"], ["other"]])
        }
    }

    @Test("own rows: a report that was accepted is not overruled by what was found before it and is still being written")
    func reportMeanwhile() async throws {
        try await withDefinitions { path in
            let host = try RegisteredHost(path: path)
            try await host.register(Self.web)
            try await host.registry.report("up", CheckResult(.passing, ""))
            let second = OneShot<Task<Void, any Error>>()
            host.tables.before = { _ in
                host.tables.before = nil
                second.complete(Task { try await host.registry.report("up", CheckResult(.passing, "")) })
                while await host.registry.checks["up"]?.found?.status != .passing { await Task.yield() }
            }
            // As when its time was over while the agent stood still.
            try await host.registry.take(CheckResult(.critical, "TTL expired"), of: "up")
            try await second.wait()?.value
            #expect(try host.checks() == [["up", "passing", ""]])
        }
    }

    @Test("own rows: another host of the same name is reported, and its rows are overwritten only once it is down")
    func namesakes() async throws {
        try await withDefinitions { path in
            let host = try RegisteredHost(path: path, rounds: .init(), now: { .zero })
            let own = ScriptedBackend().actor
            try host.tables.show(own, host: "h", address: "10.0.0.1:1")
            try host.tables.show(ActorID(high: 1, low: 1), host: "h", address: "10.0.0.1:2")
            await host.registry.checkHostNames()
            // On one machine, that does no harm without services.
            #expect(host.registry.problems.withLock { $0 } == [])
            try await host.register(Self.web)
            await host.registry.checkHostNames()
            #expect(host.registry.problems.withLock { $0.count } == 1)
            try host.tables.show(ActorID(high: 1, low: 2), host: "h", address: "10.0.0.2:1")
            await host.registry.checkHostNames()
            #expect(host.registry.problems.withLock { $0.first }?.contains("another host, at 10.0.0.2, is also named h") == true)
            _ = try host.tables.transact([Statement("UPDATE consul_services SET port = 82")])
            let version = try host.version()
            await host.registry.reconcileRows()
            #expect(try host.version() == version)
            for (number, port) in [(1, 1), (2, 2)] as [(UInt64, Int)] {
                try host.tables.show(ActorID(high: 1, low: number), host: "h", address: "10.0.0.\(port):1", .down)
            }
            await host.registry.checkHostNames()
            await host.registry.reconcileRows()
            #expect(host.registry.problems.withLock { $0 } == [])
            #expect(try host.tables.texts("SELECT port FROM consul_services") == [["81"]])
        }
    }

    @Test("own rows: a host of the same name that restarts, or is cut off, finds its rows again; one that is gone for long does not")
    func awayForAWhile() async throws {
        try await withDefinitions { path in
            let time = Monitor(Instant.zero)
            let now: @Sendable () -> Instant = { time.withLock { $0 } }
            let host = try RegisteredHost(path: path, rounds: .init(), now: now)
            try host.tables.show(ScriptedBackend().actor, host: "h", address: "10.0.0.1:1")
            try host.tables.show(ActorID(high: 1, low: 1), host: "h", address: "10.0.0.2:1")
            try await host.register(Self.web)
            _ = try host.tables.transact([Statement("INSERT INTO consul_services (node, id, source) VALUES ('h', 'theirs', 'patina')")])
            func look(_ host: RegisteredHost) async throws -> [[String]] {
                await host.registry.checkHostNames()
                await host.registry.reconcileRows()
                return try host.tables.texts("SELECT id FROM consul_services ORDER BY id")
            }
            #expect(try await look(host) == [["theirs"], ["web"]])
            try host.tables.show(ActorID(high: 1, low: 1), host: "h", address: "10.0.0.2:1", .down)
            #expect(try await look(host) == [["theirs"], ["web"]])
            // This one starts while the other is away, beside a member of another name, and has never heard of the other.
            try host.tables.show(ActorID(high: 1, low: 1), host: "third", address: "10.0.0.3:1")
            let again = try RegisteredHost(path: path, tables: host.tables, rounds: .init(), now: now)
            await again.registry.open()
            #expect(try await look(again) == [["theirs"], ["web"]])
            time.withLock { $0 = $0 + .seconds(600) }
            #expect(try await look(again) == [["web"]])
        }
    }

    @Test("own rows: a service that must be kept for an absent namesake is critical until the namesake is back or it is registered here")
    func unregistered() async throws {
        try await withDefinitions { path in
            let host = try RegisteredHost(path: path, rounds: .init(), now: { .zero })
            try host.tables.show(ScriptedBackend().actor, host: "h", address: "10.0.0.1:1")
            _ = try host.tables.transact([Statement("INSERT INTO consul_services (node, id, source) VALUES ('h', 'old', 'patina')")])
            for (state, expected) in [(Member.State.alive, 0), (.down, 1), (.alive, 0), (.down, 1)] {
                try host.tables.show(ActorID(high: 1, low: 1), host: "h", address: "10.0.0.2:1", state)
                await host.registry.prepare()
                #expect(try host.checks().map { $0[1] } == Array(repeating: "critical", count: expected))
            }
            try await host.register(#"{"Name":"old"}"#)
            #expect(try host.checks() == [])
        }
    }

    @Test("own rows: the rows of a host that has been no member for a day are deleted, except for its maintenance mode")
    func forgotten() async throws {
        try await withDefinitions { path in
            let time = Monitor(Instant.zero)
            let host = try RegisteredHost(path: path, rounds: .init(), now: { time.withLock { $0 } })
            try host.tables.show(ScriptedBackend().actor, host: "h", address: "10.0.0.1:1")
            try host.tables.show(ActorID(high: 1, low: 1), host: "down", address: "10.0.0.2:1", .down)
            _ = try host.tables.transact([
                Statement("INSERT INTO consul_nodes (node) VALUES ('external')"),
                Statement("INSERT INTO consul_checks (node, id, source) VALUES ('gone', '_node_maintenance', 'patina')"),
                Statement("INSERT INTO consul_checks (node, id, source) VALUES ('gone', 'c', 'patina')"),
                Statement("INSERT INTO consul_services (node, id) VALUES ('synced', 'a')"),
                Statement("INSERT INTO consul_services (node, id, source) VALUES ('gone', 'a', 'patina'), ('down', 'a', 'patina')"),
                Statement("INSERT INTO consul_services (node, id, source) VALUES ('external', 'a', 'patina')"),
            ])
            for expected in [["down", "external", "gone", "synced"], ["down", "external", "synced"]] {
                await host.registry.removeForgottenHosts()
                #expect(try host.tables.texts("SELECT node FROM consul_services ORDER BY node").map { $0[0] } == expected)
                time.withLock { $0 = $0 + ServiceRegistry.Limits.forgottenHostTime }
            }
            #expect(try host.checks().map { $0[0] } == ["_node_maintenance"])
        }
    }

    @Test("own rows: maintenance goes on under a new name from the start, and ends when it is ended")
    func maintenanceAtOnce() async throws {
        try await withDefinitions { path in
            let first = try RegisteredHost(path: path, host: "old")
            await first.registry.open()
            try await first.register(Self.web)
            try await first.registry.setMaintenance(of: "web", true, reason: "disk")
            let second = try RegisteredHost(path: path, host: "new", tables: first.tables, rounds: .init(), now: { .zero })
            await second.registry.open()
            let query = "SELECT node FROM consul_checks WHERE id = '_service_maintenance:web' ORDER BY node"
            #expect(try first.tables.texts(query) == [["new"], ["old"]])
            try await second.registry.setMaintenance(of: "web", false, reason: "")
            await second.registry.checkHostNames()
            #expect(try first.tables.texts(query) == [["old"]])
        }
    }

    @Test("own rows: services whose definitions cannot be read are not taken back")
    func unreadable() async throws {
        try await withDefinitions { path in
            let host = try RegisteredHost(path: path)
            try await host.register(Self.web)
            try Files.replace(path, with: Array("{\"services\":".utf8))
            let again = try RegisteredHost(path: path, tables: host.tables)
            await again.registry.open()
            await again.registry.checkHostNames()
            await again.registry.reconcileRows()
            #expect(try host.tables.texts("SELECT id FROM consul_services") == [["web"]])
        }
    }
}
