// Goal: the services of a former member never pass for external ones, whatever `consul_nodes` holds, and external ones are unaffected.

import PatinaAccess
import PatinaCore
import PatinaIO
import PatinaJSON
import PatinaProtocol
import PatinaStore
import TestSupport
import Testing

@testable import PatinaDiscovery
@testable import PatinaServices

@Suite struct AgentClaimTests {
    private let peer = ActorID(high: 1, low: 1)

    /// The healthy instances of `web` at a node that has no members.
    private func healthy(_ host: RegisteredHost, knowsMembers: Bool = true) throws -> [String]? {
        var update = try host.tables.catalogueUpdate()
        (update.members, update.knowsMembers) = ([:], knowsMembers)
        let catalogue = ServiceCatalogue(now: 1)
        catalogue.update { $0.awaitsMembers = true }
        catalogue.apply(update)
        guard let view = catalogue.service("web") else { return [] }
        return view.instances { _ in true }?.filter { $0.health == .passing }.map { "\($0.node.name)/\($0.service.id)" }
    }

    private func run(_ host: RegisteredHost, _ statements: String...) throws {
        _ = try host.tables.transact(statements.map { Statement($0) })
    }

    private func registerExternal(_ host: RegisteredHost, _ node: String, service: String? = nil) async throws {
        let service = service.map { #", "Service": {"Service": "web", "ID": "\#($0)"}"# } ?? ""
        try await host.registry.registerForeign(try JSONValue(json: Array(#"{"Node": "\#(node)", "Address": "10.0.0.9"\#(service)}"#.utf8)))
    }

    private func names(_ host: RegisteredHost, _ query: String) throws -> [String] { try host.tables.texts(query).map { $0[0] }.sorted() }

    @Test("claims: an agent's service does not outlive its member, even if the host's row is written later")
    func ownServices() async throws {
        try await withDefinitions { path in
            let host = try RegisteredHost(path: path)
            try await host.register(#"{"Name": "web"}"#)
            try run(host, "INSERT INTO consul_nodes (node, address) VALUES ('h', '10.0.0.1')")
            #expect(try healthy(host) == [] && healthy(host, knowsMembers: false) == nil)
            try await registerExternal(host, "far", service: "external")
            try run(host, "INSERT INTO consul_services (node, id, name, source) VALUES ('h', 'sql', 'web', 'own')")
            #expect(try healthy(host) == ["far/external", "h/sql"])
        }
    }

    @Test("claims: peers claim the name of a member that does not, and a registration can take over that of a former member")
    func otherMembers() async throws {
        try await withDefinitions { path in
            let host = try RegisteredHost(path: path)
            try host.tables.show(peer, host: "old", address: "10.0.0.2:1")
            try host.tables.show(ActorID(high: 1, low: 2), host: "synced", address: "10.0.0.3:1")
            try run(
                host,
                "INSERT INTO consul_services (node, id, name, source) VALUES ('old', 'a', 'web', 'patina'), ('synced', 'a', 'web', NULL)",
                "INSERT INTO consul_nodes (node, address) VALUES ('synced', '10.0.0.3')")
            try await registerExternal(host, "old")
            #expect(try healthy(host) == ["synced/a"])
            await host.registry.claimAgentNames()
            #expect(try healthy(host) == [])
            try await registerExternal(host, "old")
            #expect(try names(host, "SELECT node FROM consul_services") == ["old", "synced"])
            try host.tables.show(peer, host: "renamed", address: "10.0.0.2:1")
            try await registerExternal(host, "old", service: "b")
            #expect(try healthy(host) == ["old/b"])
        }
    }

    @Test("claims: a host that has not caught up claims its own name with its row, and no other")
    func beforeCatchUp() async throws {
        try await withDefinitions { path in
            let host = try RegisteredHost(path: path)
            var view = HostView()
            view.phase = .gaveUp
            host.backend.availability.publish(view)
            try await host.register(#"{"Name": "web"}"#)
            try await registerExternal(host, "h")
            #expect(try names(host, "SELECT node FROM consul_nodes") == ["h"] && healthy(host) == [])
            // The member list is that of the previous run, and this member has become an external host since.
            try host.tables.show(peer, host: "old", address: "10.0.0.2:1")
            try await registerExternal(host, "old", service: "b")
            #expect(try healthy(host) == ["old/b"])
        }
    }

    @Test("claims: a host that restores its deleted services claims its name again")
    func restoredServices() async throws {
        try await withDefinitions { path in
            let host = try RegisteredHost(path: path)
            try await host.register(#"{"Name": "web"}"#)
            try run(host, "DELETE FROM consul_services", "DELETE FROM consul_details", "INSERT INTO consul_nodes (node) VALUES ('h')")
            await host.registry.reconcileRows(keepingStrays: true)
            #expect(try names(host, "SELECT node FROM consul_services") == ["h"] && healthy(host) == [])
        }
    }

    @Test("claims: a registration deletes nothing if it has only the host, or if an unnamed member may be that host")
    func keptRows() async throws {
        try await withDefinitions { path in
            let record = MemberRecord(actor: peer, address: Address(ipv4: 1, port: 1), generation: 1)
            let unnamed = Member(record: record, incarnation: 0, state: .alive, attributes: MemberAttributes())
            for members in [[], [unnamed]] {
                let host = try RegisteredHost(path: path, members: members)
                await host.registry.claim(["old"])
                try run(host, "INSERT INTO consul_checks (node, id, source) VALUES ('old', '_node_maintenance', 'patina')")
                try await registerExternal(host, "old")
                if !members.isEmpty {
                    await #expect(throws: RegistryError.self) { try await registerExternal(host, "old", service: "a") }
                }
                #expect(try names(host, "SELECT id FROM consul_checks") == ["_node_maintenance"])
                #expect(try names(host, AgentClaim.query) == ["old"])
            }
        }
    }

    @Test("claims: the cleanup keeps an external host that is registered without a service after a removal")
    func hostAfterRemoval() async throws {
        try await withDefinitions { path in
            let host = try RegisteredHost(path: path)
            try host.tables.show(ScriptedBackend().actor, host: "h", address: "10.0.0.1:1")
            await host.registry.claim(["old"])
            try run(host, "INSERT INTO consul_services (node, id, name, source) VALUES ('old', 'a', 'web', 'patina')")
            let removal = HostRemoval(actor: peer, name: "old", scope: .permanent, author: .unmet, time: 10)
            let earlier = HostRemoval(actor: ActorID(high: 1, low: 2), name: "old", scope: .forgotten(throughGeneration: 1), author: .unmet)
            _ = try await host.backend.changeClusterRecords([.put(earlier.record), .put(removal.record)])
            try await registerExternal(host, "old")
            await host.registry.removeForgottenHosts()
            #expect(try names(host, "SELECT node FROM consul_nodes") == ["old"] && healthy(host) == [])
        }
    }

    @Test("claims: the cleanup keeps a registration that arrives from a peer just before its transaction", arguments: [false, true])
    func registrationDuringCleanup(hasService: Bool) async throws {
        try await withDefinitions { path in
            let host = try RegisteredHost(path: path)
            try host.tables.show(ScriptedBackend().actor, host: "h", address: "10.0.0.1:1")
            await host.registry.claim(["old"])
            try run(host, "INSERT INTO consul_nodes (node, address) VALUES ('old', '10.0.0.2')")
            let removal = HostRemoval(actor: peer, name: "old", scope: .permanent, author: .unmet, time: 10)
            _ = try await host.backend.changeClusterRecords([.put(removal.record)])
            let service = "INSERT INTO consul_services (node, id, name, source, updated_at) VALUES ('old', 'b', 'web', 'patina', 20)"
            host.tables.before = { [unowned tables = host.tables] _ in
                _ = try? tables.transact([AgentClaim.deletion("old")] + (hasService ? [Statement(service)] : []))
            }
            await host.registry.removeForgottenHosts()
            #expect(try names(host, AgentClaim.query) == [] && names(host, "SELECT node FROM consul_nodes") == ["old"])
            #expect(try healthy(host) == (hasService ? ["old/b"] : []))
        }
    }

    @Test("claims: a registration keeps the service with which a peer has just taken over the name")
    func concurrentTakeover() async throws {
        try await withDefinitions { path in
            let host = try RegisteredHost(path: path)
            await host.registry.claim(["old"])
            let service = Statement("INSERT INTO consul_services (node, id, name, source) VALUES ('old', 'a', 'web', 'patina')")
            host.tables.before = { [unowned tables = host.tables] statements in
                if statements.contains(where: { $0.sql.hasPrefix("DELETE FROM consul_services") }) {
                    _ = try? tables.transact([AgentClaim.deletion("old"), service])
                }
            }
            try await registerExternal(host, "old", service: "b")
            #expect(try healthy(host)?.sorted() == ["old/a", "old/b"])
        }
    }

    @Test("claims: a host without services claims its name for its maintenance mode")
    func onlyMaintenance() async throws {
        try await withDefinitions { path in
            let host = try RegisteredHost(path: path)
            try await host.registry.setMaintenance(of: nil, true, reason: "")
            #expect(try names(host, AgentClaim.query) == ["h"])
            try run(host, "DELETE FROM consul_details")
            await host.registry.claimAgentNames()
            #expect(try names(host, AgentClaim.query) == ["h"])
        }
    }

    @Test("claims: a service that stays keeps its checks and those of its host", arguments: ["sql", ""], [false, true])
    func keptChecks(serviceID: String, isConverted: Bool) async throws {
        try await withDefinitions { path in
            let host = try RegisteredHost(path: path)
            await host.registry.claim(["old"])
            try run(
                host, "INSERT INTO consul_nodes (node, address) VALUES ('old', '10.0.0.1')",
                "INSERT INTO consul_services (node, id, name, source) VALUES ('old', 'sql', 'web', 'own'), ('old', 'a', 'web', 'patina')",
                """
                INSERT INTO consul_checks (node, id, service_id, status)
                VALUES ('old', 'kept', '\(serviceID)', 'critical'), ('old', 'gone', 'a', 'passing')
                """)
            #expect(try healthy(host) == [])
            if isConverted {
                try await registerExternal(host, "old", service: "b")
            } else {
                try await host.registry.deleteRows(ofFormerMember: "old", where: AgentClaim.rows)
            }
            #expect(try names(host, "SELECT id FROM consul_checks") == ["kept"] && healthy(host)?.contains("old/sql") == false)
        }
    }

    @Test("claims: the row of a forgotten or removed host is deleted, unless external services need it", arguments: [false, true])
    func cleanup(isRemoved: Bool) async throws {
        try await withDefinitions { path in
            let time = Monitor(Instant.zero)
            let host = try RegisteredHost(path: path, rounds: .init(), now: { time.withLock { $0 } }, wallClock: { 20 })
            try host.tables.show(ScriptedBackend().actor, host: "h", address: "10.0.0.1:1")
            let former = ["empty", "gone", "shared", "unclaimed"]
            await host.registry.claim(Array(former.dropLast()))
            try await registerExternal(host, "reused", service: "external")
            try run(
                host, "INSERT INTO consul_nodes (node) VALUES ('empty'), ('gone'), ('shared'), ('unclaimed')",
                """
                INSERT INTO consul_services (node, id, name, source)
                VALUES ('gone', 'a', 'web', 'patina'), ('shared', 'a', 'web', 'patina'),
                    ('shared', 'sql', 'web', 'own'), ('unclaimed', 'a', 'web', 'patina')
                """)
            let removals = zip(UInt64(1)..., former + ["reused"]).map { number, name -> ClusterRecordChange in
                .put(HostRemoval(actor: ActorID(high: 1, low: number), name: name, scope: .permanent, author: .unmet, time: 10).record)
            }
            if isRemoved {
                _ = try await host.backend.changeClusterRecords(removals)
                // This member would do the cleanup, but may run an earlier release.
                try host.tables.show(ActorID(high: 0, low: 1), host: "least", address: "10.0.0.2:1")
            }
            for _ in 0..<(isRemoved ? 1 : 2) {
                await host.registry.removeForgottenHosts()
                time.withLock { $0 = $0 + ServiceRegistry.Limits.forgottenHostTime }
            }
            // Only a removal shows that an unclaimed name was an agent's.
            #expect(try names(host, "SELECT node FROM consul_nodes") == ["reused", "shared"] + (isRemoved ? [] : ["unclaimed"]))
            #expect(try healthy(host) == ["reused/external", "shared/sql"] + (isRemoved ? [] : ["unclaimed/a"]))
            #expect(try names(host, AgentClaim.query) == [])
        }
    }
}
