// Goal: any node can report the health of all hosts.
// Method: whole nodes with real files on a network within the process.

import PatinaAccess
import PatinaProtocol
import PatinaStore
import Testing

@testable import PatinaRuntime

@Suite struct HostReportTests {
    private func adjust(_ configuration: inout RuntimeConfiguration) {
        guard case .file(let path) = configuration.location else { preconditionFailure("these nodes have files") }
        configuration.attributes = MemberAttributes(host: "host-\(path.suffix(4).prefix(1))", region: "ams")
        configuration.build = "build-\(path.suffix(4).prefix(1))"
        configuration.healthReportPeriod = .milliseconds(200)
    }

    @Test("hosts: each node knows the build, free space and lags of all (3 nodes)")
    func all() async throws {
        let directory = try TemporaryDirectory()
        try await withCluster(of: 3, in: directory, binding: LoopbackNetwork().binding, adjust: adjust) { nodes in
            for node in nodes {
                try await eventually("it knows how all are") {
                    let conditions = await node.hosts(withLags: false).compactMap(\.condition)
                    return conditions.map(\.build).sorted() == ["build-0", "build-1", "build-2"]
                        && conditions.allSatisfy { $0.hasCaughtUp && $0.behind == .zero && $0.freeBytes != nil }
                }
                #expect(await node.hosts(withLags: false).filter(\.isSelf).map(\.member.member.record.actor) == [node.actor])
            }
            var row: Int64 = 0
            func origins(withLags: Bool) async -> [ArrivalLag.Origin]? {
                await nodes[0].hosts(withLags: withLags).first { $0.member.member.record.actor == nodes[2].actor }?.lags.map(\.origin)
            }
            try await eventually("the third has measured the writes of the second", pause: .milliseconds(100)) {
                row += 1
                try await nodes[1].write([row])
                return await nodes[2].hosts(withLags: false).contains { $0.isSelf && !$0.lags.isEmpty }
            }
            #expect(await origins(withLags: false) == [])
            try await eventually("the first has heard of that") {
                await origins(withLags: true) == [.region("ams"), .host(nodes[1].actor)]
            }
        }
    }

    @Test("hosts: a node whose store cannot keep up reports that it is behind, and then that it is not")
    func behind() async throws {
        let directory = try TemporaryDirectory()
        try await withCluster(of: 2, in: directory, binding: LoopbackNetwork().binding, adjust: adjust) { nodes in
            func other() async -> NodeHealth? { await nodes[0].hosts(withLags: false).first { !$0.isSelf }?.condition }
            let stop = nodes[1].transact([.endlessWrite], timeout: nil) { _ in }
            defer { stop() }
            var row: Int64 = 0
            try await eventually("the first has heard that the second is behind", pause: .milliseconds(100)) {
                row += 1
                try await nodes[0].write([row])
                return await other()?.behind ?? .zero >= ReplicationLagMeter.least
            }
            stop()
            try await eventually("and that this is over") { await other()?.behind == .zero }
        }
    }

    @Test("hosts: a member that is gone stays in the list, also of a node that was started since")
    func gone() async throws {
        let directory = try TemporaryDirectory()
        let network = LoopbackNetwork()
        try await withCluster(of: 3, in: directory, binding: network.binding, adjust: adjust) { nodes in
            func third(at node: NodeRuntime) async -> HostReport? {
                await node.hosts(withLags: false).first { $0.member.member.record.actor == nodes[2].actor }
            }
            try await eventually("the first knows how the third is") { await third(at: nodes[0])?.condition != nil }
            await nodes[2].shutdown()
            try await eventually("it is gone") { await third(at: nodes[0])?.member.member.state == .left }
            let seen = await third(at: nodes[0])
            #expect(seen?.condition?.build == "build-2" && seen?.lastHeard != nil)
            await nodes[1].shutdown()
            var configuration = RuntimeConfiguration.forTest(directory.file("1.db"), bootstrap: [nodes[0].gossipAddress])
            adjust(&configuration)
            let again = try await NodeRuntime.start(configuration, logger: .silent, binding: network.binding)
            try? await eventually("the new process has heard of it") { await third(at: again)?.condition?.build == "build-2" }
            let told = await third(at: again)
            await again.shutdown()
            #expect(told?.member.member.attributes.host == "host-2" && told?.member.member.state == .left && told?.lastHeard != nil)
        }
    }
}
