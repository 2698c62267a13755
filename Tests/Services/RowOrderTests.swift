// Goal: no host can see an instance as healthy by mistake, in whatever order the writes of its agent and of a predecessor arrive.
// Method: a registry on a real store. The tests record its transactions, make its disk fail, and add rows as a late sync does.

import Foundation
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

    @Test("row order: services whose rows were deleted come back drained (what was drained)", arguments: ["web", nil], [true, false])
    func deletedRows(service: String?, isStillOn: Bool) async throws {
        try await withDefinitions { path in
            let host = try RegisteredHost(path: path)
            try await host.register(Self.web)
            for isOn in [true, isStillOn] { try await host.registry.setMaintenance(of: service, isOn, reason: "") }
            _ = try host.tables.transact([Statement("DELETE FROM consul_services"), Statement("DELETE FROM consul_checks")])
            let restarted = try RegisteredHost(path: path, tables: host.tables)
            let seen = try await states(of: host) { try await restarted.register(Self.web) }
            #expect(seen == [[], (isStillOn ? [ServiceRegistry.maintenance(of: service)] : []) + ["old", "web"]])
        }
    }

    @Test("row order: a drain that loses against an earlier deletion is written again (what was drained)", arguments: ["web", nil])
    func lostDrain(service: String?) async throws {
        try await withDefinitions { path in
            let host = try RegisteredHost(path: path)
            try await host.register(Self.web)
            try await host.registry.setMaintenance(of: service, true, reason: "disk")
            let drained = try host.checks()
            _ = try host.tables.transact([Statement("DELETE FROM consul_checks WHERE id <> 'old'")])
            await host.registry.reconcileRows(keepingStrays: true)
            #expect(try drained.count == 2 && host.checks() == drained)
        }
    }

    @Test("row order: a new process keeps a drain unless it was ended without the journal", arguments: ["web", nil], [true, false])
    func confirmedDrain(service: String?, wasEnded: Bool) async throws {
        try await withDefinitions { path in
            let first = try RegisteredHost(path: path)
            try await first.register(Self.web)
            try await first.registry.setMaintenance(of: service, true, reason: "")
            if wasEnded { _ = try first.tables.transact([Statement("DELETE FROM consul_checks WHERE id <> 'old'")]) }
            let host = try RegisteredHost(path: path, tables: first.tables)
            await host.registry.prepare()
            _ = try host.tables.transact([Statement("DELETE FROM consul_services"), Statement("DELETE FROM consul_checks")])
            try await host.register(Self.web)
            #expect(try host.checks().map { $0[0] } == (wasEnded ? [] : [ServiceRegistry.maintenance(of: service)]) + ["old"])
            #expect(try ServiceJournal(AgentFile(path)).load().count == (wasEnded ? 1 : 2))
        }
    }

    @Test("row order: a host without services keeps its drain only with its row", arguments: [true, false])
    func emptyHost(wasEnded: Bool) async throws {
        try await withDefinitions { path in
            let first = try RegisteredHost(path: path)
            try await first.registry.setMaintenance(of: nil, true, reason: "")
            if wasEnded { _ = try first.tables.transact([Statement("DELETE FROM consul_checks")]) }
            let host = try RegisteredHost(path: path, tables: first.tables)
            await host.registry.prepare()
            await host.registry.reconcileRows()
            #expect(try host.checks().map { $0[0] } == (wasEnded ? [] : ["_node_maintenance"]))
        }
    }

    @Test("row order: a removal that a full disk keeps in the journal is taken back later")
    func failedUndo() async throws {
        try await withDefinitions { path in
            let folder = path + "-folder"
            try FileManager.default.createDirectory(atPath: folder, withIntermediateDirectories: false)
            let host = try RegisteredHost(path: folder + "/services")
            try await host.register(Self.web)
            try await host.registry.setMaintenance(of: "web", true, reason: "")
            // The journal has the removal by then.
            host.tables.before = { _ in try? FileManager.default.moveItem(atPath: folder, toPath: folder + "-away") }
            host.tables.isBroken = true
            await #expect(throws: RegistryError.self) { try await host.registry.deregister("web") }
            try FileManager.default.moveItem(atPath: folder + "-away", toPath: folder)
            func stored() throws -> [String] { try ServiceJournal(AgentFile(folder + "/services")).load().map(\.key.kind.rawValue) }
            let journal = await host.registry.journal
            #expect(try stored().isEmpty && journal.needsRepair)
            await host.registry.tidy()
            #expect(try stored() == ["maintenance", "services"] && !journal.needsRepair)
        }
    }

    @Test("row order: after a restore, a later result that peers bring back stands until the check has a new one")
    func restoredResult() async throws {
        try await withDefinitions { path in
            let first = try RegisteredHost(path: path, wallClock: { 10 })
            try await first.register(Self.web)
            try await first.registry.report("old", CheckResult(.passing, ""))
            let host = try RegisteredHost(path: path, tables: first.tables, wallClock: { 30 })
            await host.registry.open()
            let later = Statement("UPDATE consul_checks SET status = 'critical', updated_at = 20")
            for status in ["critical", "passing"] {
                _ = try host.tables.transact([later])
                try await host.register(Self.web)
                await host.registry.reconcileRows()
                #expect(try host.checks().map { $0[1] } == [status])
                try await host.registry.report("old", CheckResult(.passing, ""))
            }
        }
    }

    @Test("row order: an ID in another Unicode normalization form neither replaces nor deregisters a service")
    func normalization() async throws {
        try await withDefinitions { path in
            let host = try RegisteredHost(path: path)
            try await host.register(#"{"Name":"web","ID":"\u00e9"}"#)
            await #expect(throws: RegistryError.self) { try await host.register(#"{"Name":"web","ID":"e\u0301"}"#) }
            await #expect(throws: RegistryError.self) { try await host.registry.deregister("e\u{301}") }
            #expect(try host.tables.texts("SELECT hex(id) FROM consul_services") == [["C3A9"]])
        }
    }

    @Test("row order: only rows from before the start count as a predecessor's (written at)", arguments: [99, 100])
    func lateRows(time: Int) async throws {
        try await withDefinitions { path in
            let host = try RegisteredHost(path: path, wallClock: { 100 })
            await host.registry.prepare()
            let insert = "INSERT INTO consul_services (node, id, name, updated_at, source) VALUES ('h', 'db', 'db', \(time), 'patina')"
            _ = try host.tables.transact([Statement(insert)])
            await host.registry.settleLateRows()
            #expect(try host.tables.texts("SELECT id FROM consul_services") == (time < 100 ? [] : [["db"]]))
        }
    }
}
