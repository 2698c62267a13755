// Goal: registering again changes only what is new, because clients do it at each start and every minute.
// Method: a registry on the tables of a real store, whose rows and versions are looked at.

import PatinaIO
import PatinaJSON
import PatinaProtocol
import Testing

@testable import PatinaDiscovery
@testable import PatinaServices

@Suite struct RegisteringAgainTests {
    private static let web = #"{"Name":"web","Port":80,"Check":{"TTL":"1h"}}"#

    @Test("registering again: a check keeps status and output, and no row is written")
    func unchanged() async throws {
        try await withDefinitions { path in
            let host = try RegisteredHost(path: path)
            try await host.register(Self.web)
            #expect(try host.checks() == [["service:web", "critical", ""]])
            try await host.registry.report("service:web", CheckResult(.warning, "slow"))
            let (version, file) = (try host.version(), try Files.read(path))
            try await host.register(Self.web)
            // However it is spelled.
            try await host.register(#"{"name":"web","port":"80","checks":[{"ttl":"1h"}]}"#)
            #expect(try host.checks() == [["service:web", "warning", "slow"]])
            #expect(try host.version() == version)
            #expect(try Files.read(path).count < 2 * file.count)
            // A check by itself is no other.
            try await host.registry.register(try CheckDefinition(.members(("Name", .string("disk")), ("TTL", .string("1h")))))
            try await host.registry.report("disk", CheckResult(.passing, "much room"))
            try await host.registry.register(try CheckDefinition(.members(("Name", .string("disk")), ("TTL", .string("2h")))))
            #expect(try host.checks().first == ["disk", "passing", "much room"])
            await host.registry.stop()
        }
    }

    @Test("registering again: checks that are not named stay, unless they are to be replaced")
    func others() async throws {
        try await withDefinitions { path in
            let host = try RegisteredHost(path: path)
            try await host.register(#"{"Name":"web","Checks":[{"CheckID":"a","TTL":"1h"},{"CheckID":"b","TTL":"1h"}]}"#)
            try await host.register(#"{"ID":"web","Name":"shop","Tags":["v2"]}"#)
            #expect(try host.checks().map { $0[0] } == ["a", "b"])
            #expect(try host.tables.texts("SELECT DISTINCT service_name FROM consul_checks") == [["shop"]])
            try await host.register(#"{"ID":"web","Name":"shop","Check":{"CheckID":"b","TTL":"1h"}}"#, replacesChecks: true)
            #expect(try host.checks().map { $0[0] } == ["b"])
            // As after a restart.
            let again = try RegisteredHost(path: path, tables: host.tables)
            await again.registry.open()
            #expect(await again.registry.checks.keys.sorted() == ["b"])
            await host.registry.stop()
        }
    }

    @Test("registering again: a check goes with the service that names it last")
    func moved() async throws {
        try await withDefinitions { path in
            let host = try RegisteredHost(path: path)
            for service in ["one", "two"] {
                try await host.register("{\"Name\":\"\(service)\",\"Check\":{\"CheckID\":\"c\",\"TTL\":\"1h\"}}")
            }
            try await host.registry.deregister("one")
            #expect(try host.tables.texts("SELECT id, service_id FROM consul_checks") == [["c", "two"]])
            let again = try RegisteredHost(path: path, tables: host.tables)
            await again.registry.open()
            #expect(await again.registry.checks["c"]?.definition.serviceID == "two")
            try await again.registry.deregister("two")
            #expect(try host.checks().isEmpty)
            await #expect(throws: RegistryError.self) { try await again.registry.deregisterCheck("c") }
        }
    }

    @Test("registering: what cannot be written is not registered, now and after a restart")
    func broken() async throws {
        try await withDefinitions { path in
            let host = try RegisteredHost(path: path)
            try await host.register(Self.web)
            host.tables.isBroken = true
            await #expect(throws: RegistryError.self) { try await host.register(#"{"Name":"web","Port":81}"#) }
            await #expect(throws: RegistryError.self) { try await host.register(#"{"Name":"other"}"#) }
            host.tables.isBroken = false
            let again = try RegisteredHost(path: path, tables: host.tables)
            await again.registry.open()
            #expect(await again.registry.services.mapValues(\.port) == ["web": 80])
        }
    }

    @Test("registering: whatever comes before the file was read waits for it")
    func early() async throws {
        try await withDefinitions { path in
            try Files.write(Array(#"{"services":[{"ID":"old","Name":"old","Port":"odd"}],"checks":[]}"#.utf8), to: path)
            let host = try RegisteredHost(path: path, hasTables: false)
            try await host.register(#"{"Name":"new"}"#)
            #expect(try host.tables.texts("SELECT id FROM consul_services ORDER BY id") == [["new"], ["old"]])
            let again = try RegisteredHost(path: path, tables: host.tables)
            await again.registry.open()
            #expect(await again.registry.services.keys.sorted() == ["new", "old"])
        }
    }

    @Test("registering: the first service makes the tables, and leaves those that are there as they are")
    func tables() async throws {
        try await withDefinitions { path in
            let host = try RegisteredHost(path: path, hasTables: false)
            let own =
                "CREATE TABLE Consul_Services (node TEXT NOT NULL, id TEXT NOT NULL, name TEXT NOT NULL DEFAULT '', "
                + "tags TEXT, meta TEXT, port INTEGER, address TEXT, updated_at INTEGER, source TEXT, mine TEXT, PRIMARY KEY (node, id))"
            _ = try host.tables.apply([.init(path: "own.sql", text: own)])
            try await host.register(Self.web)
            #expect(try host.checks().count == 1)
            #expect(try host.tables.texts("SELECT id, mine FROM consul_services") == [["web", ""]])
        }
    }

    @Test("a registry that runs deregisters a service that is critical for too long, and puts rows right, by itself")
    func rounds() async throws {
        try await withDefinitions { path in
            let (rounds, time) = (ServiceRegistry.Rounds(first: .milliseconds(1), pause: .milliseconds(1)), Monitor(Instant.zero))
            let host = try RegisteredHost(path: path, rounds: rounds, now: { time.withLock { $0 } })
            try await host.register(#"{"Name":"dead","Check":{"TTL":"2h","DeregisterCriticalServiceAfter":"1m"}}"#)
            try await host.register(Self.web)
            _ = try host.tables.transact([Statement("UPDATE consul_services SET port = 1 WHERE id = 'web'")])
            let (gone, right) = (OneShot<Void>(), OneShot<Void>())
            host.tables.before = { statements in
                for statement in statements {
                    let isOf = { (name: Value) in
                        if case .positional(let values) = statement.parameters { values.contains(name) } else { false }
                    }
                    if statement.sql.hasPrefix("DELETE FROM consul_services"), isOf(.text("dead")) { gone.complete(()) }
                    if statement.sql.hasPrefix("INSERT INTO consul_services"), isOf(.text("web")) { right.complete(()) }
                }
            }
            time.withLock { $0 = $0 + .seconds(3_600) }
            await host.registry.start()
            #expect(await gone.wait(atMost: .seconds(60)) != nil, "nobody deregisters it")
            #expect(await right.wait(atMost: .seconds(60)) != nil, "nobody puts its row right")
            await host.registry.stop()
        }
    }

    @Test("a service that is critical for as long as its check allows is deregistered, after a minute at least")
    func reaped() async throws {
        try await withDefinitions { path in
            let host = try RegisteredHost(path: path)
            let check = #""TTL":"1h","DeregisterCriticalServiceAfter""#
            try await host.register("{\"Name\":\"short\",\"Check\":{\(check):\"1s\"}}")
            try await host.register("{\"Name\":\"long\",\"Check\":{\(check):\"10m\"}}")
            try await host.register("{\"Name\":\"well\",\"Check\":{\(check):\"1m\",\"Status\":\"passing\"}}")
            try await host.register(#"{"Name":"never","Check":{"TTL":"1h"}}"#)
            let now = Instant.now
            func left(after time: Duration) async throws -> [String] {
                await host.registry.reap(at: now + time)
                return try host.tables.texts("SELECT id FROM consul_services ORDER BY id").map { $0[0] }
            }
            #expect(try await left(after: .seconds(40)) == ["long", "never", "short", "well"])
            #expect(try await left(after: .seconds(62)) == ["long", "never", "well"])
            // A check that recovers starts over.
            try await host.registry.report("service:long", CheckResult(.passing, ""))
            #expect(try await left(after: .seconds(3_600)) == ["long", "never", "well"])
            try await host.registry.report("service:well", CheckResult(.critical, ""))
            #expect(try await left(after: .seconds(3_600)) == ["long", "never"])
            #expect(try host.checks().map { $0[0] } == ["service:long", "service:never"])
            await host.registry.stop()
        }
    }
}
