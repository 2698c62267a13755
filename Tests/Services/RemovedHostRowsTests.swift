// Goal: the rows of a removed host are deleted, and those of a successor with its name never are.

import PatinaAccess
import PatinaCore
import PatinaStore
import TestSupport
import Testing

@testable import PatinaDiscovery
@testable import PatinaServices

@Suite struct RemovedHostRowsTests {
    private func member(_ number: UInt64, _ name: String, _ state: Member.State) -> Member {
        let record = MemberRecord(actor: ActorID(high: 1, low: number), address: Address(ipv4: 1, port: UInt16(number)), generation: 7)
        return Member(record: record, incarnation: 0, state: state, attributes: MemberAttributes(host: name, features: .clusterRecords))
    }

    private func fill(_ host: RegisteredHost, _ rows: String) throws {
        _ = try host.tables.transact([Statement("INSERT INTO consul_services (node, id, updated_at) VALUES \(rows)")])
    }

    private func nodes(_ host: RegisteredHost) throws -> [String] {
        try host.tables.texts("SELECT node FROM consul_services ORDER BY node").map { $0[0] }
    }

    @Test("removed hosts: their rows are deleted, unless a member has the name or has written under it since")
    func removed() async throws {
        try await withDefinitions { path in
            let host = try RegisteredHost(path: path, members: [member(1, "rebuilt", .alive)])
            try fill(host, "('gone', 'a', 5), ('rebuilt', 'a', 5), ('rewritten', 'a', 20), ('unrelated', 'a', 5)")
            let changes = zip(UInt64(2)..., ["gone", "rebuilt", "rewritten"]).map { number, name -> ClusterRecordChange in
                .put(HostRemoval(actor: ActorID(high: 1, low: number), name: name, scope: .permanent, author: .unmet, time: 10).record)
            }
            _ = try await host.backend.changeClusterRecords(changes)
            try await host.registry.deleteRowsOfRemovedHosts()
            #expect(try nodes(host) == ["rebuilt", "rewritten", "unrelated"])
        }
    }

    @Test("force-leave: only departed members are forgotten, never for good, and pruning spares a successor")
    func forceLeave() async throws {
        try await withDefinitions { path in
            let members = [member(1, "kept", .down), member(2, "pruned", .down), member(3, "rebuilt", .down), member(4, "rebuilt", .alive)]
            let host = try RegisteredHost(path: path, members: members)
            try fill(host, "('kept', 'a', 5), ('pruned', 'a', 5), ('rebuilt', 'a', 5)")
            for name in ["kept", "pruned", "rebuilt"] { try await host.registry.forceLeave(name, prunes: name != "kept") }
            let removals = try await host.backend.clusterRecords(of: .removal).compactMap { HostRemoval($0) }
            #expect(
                removals.map(\.actor.low).sorted() == [1, 2, 3] && removals.allSatisfy { $0.scope == .forgotten(throughGeneration: 7) })
            #expect(try nodes(host) == ["kept", "rebuilt"])
            await #expect(throws: RegistryError.self) { try await host.registry.forceLeave("unknown", prunes: false) }
        }
    }
}
