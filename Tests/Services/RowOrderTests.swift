// Goal: no host can see an instance as healthy by mistake, in whatever order the writes of its agent and of a predecessor arrive.
// Method: a registry on a real store. The tests record its transactions, make its disk fail, and add rows as a late sync does.

import PatinaIO
import PatinaProtocol
import TestSupport
import Testing

@testable import PatinaDiscovery
@testable import PatinaServices

@Suite struct RowOrderTests {
    private static let web = #"{"Name":"web","Check":{"CheckID":"old","TTL":"1h"}}"#

    /// The IDs of the services and checks before each transaction of `body`, and after the last. Repetitions are left out.
    private func states(of host: RegisteredHost, during body: () async throws -> Void) async throws -> [[String]] {
        let seen = Monitor<[[String]]>([])
        let note: @Sendable () -> Void = { [tables = host.tables] in
            let rows = try? tables.texts("SELECT id FROM consul_services UNION SELECT id FROM consul_checks ORDER BY 1")
            let ids = rows?.map { $0[0] } ?? ["unreadable"]
            seen.withLock { if $0.last != ids { $0.append(ids) } }
        }
        host.tables.before = { _ in note() }
        defer { host.tables.before = nil }
        try await body()
        note()
        return seen.withLock { $0 }
    }

    @Test("row order: checks are replaced in one transaction, and a drained service is deleted in one")
    func oneTransaction() async throws {
        try await withDefinitions { path in
            let host = try RegisteredHost(path: path)
            try await host.register(Self.web)
            let replaced = try await states(of: host) {
                try await host.register(#"{"Name":"web","Check":{"CheckID":"new","TTL":"1h"}}"#, replacesChecks: true)
            }
            #expect(replaced == [["old", "web"], ["new", "web"]])
            let restarted = try RegisteredHost(path: path, tables: host.tables)
            await restarted.registry.open()
            #expect(await restarted.registry.checks.keys.sorted() == ["new"])
            try await host.registry.setMaintenance(of: "web", true, reason: "")
            let deleted = try await states(of: host) { try await host.registry.deregister("web") }
            #expect(deleted == [["_service_maintenance:web", "new", "web"], []])
        }
    }

    @Test("row order: a drained service whose rows cannot be deleted stays registered and drained, also after a restart")
    func failedDeletion() async throws {
        try await withDefinitions { path in
            let host = try RegisteredHost(path: path)
            try await host.register(Self.web)
            try await host.registry.setMaintenance(of: "web", true, reason: "")
            host.tables.isBroken = true
            await #expect(throws: RegistryError.self) { try await host.registry.deregister("web") }
            host.tables.isBroken = false
            let restarted = try RegisteredHost(path: path, tables: host.tables)
            await restarted.registry.open()
            #expect(await restarted.registry.services.keys.sorted() == ["web"])
            #expect(try host.checks().map { $0[0] } == ["_service_maintenance:web", "old"])
        }
    }

    @Test("row order: only rows from before the start count as a predecessor's (written at)", arguments: [99, 100])
    func lateRows(time: Int) async throws {
        try await withDefinitions { path in
            let host = try RegisteredHost(path: path)
            await host.registry.prepare()
            let insert = "INSERT INTO consul_services (node, id, name, updated_at, source) VALUES ('h', 'db', 'db', \(time), 'patina')"
            _ = try host.tables.transact([Statement(insert)])
            await host.registry.settleLateRows(writtenBefore: 100)
            #expect(try host.tables.texts("SELECT id FROM consul_services") == (time < 100 ? [] : [["db"]]))
        }
    }
}
