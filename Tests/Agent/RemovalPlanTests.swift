// Goal: a removal hits the host that the operator means, and never locks out another one.

import PatinaAccess
import PatinaProtocol
import Testing

@testable import PatinaAgent
@testable import PatinaTrust

@Suite struct RemovalPlanTests {
    private static func actor(_ number: Int) -> ActorID { ActorID(high: UInt64(number) << 32, low: 1) }
    private static func key(_ number: Int) -> PublicKeyID { PublicKeyID.list([UInt8](repeating: UInt8(number), count: 16)[...])[0] }

    /// The first is this host, and key 99 is the CA's. A state of nil means that the host was forgotten.
    private static let hosts: [(name: String, state: Member.State?, keys: [Int])] = [
        ("ash", .alive, [1]), ("birch", .alive, [2]), ("cedar", .down, [3, 1]), ("birch", nil, [4, 2]), ("elm", nil, [5, 99]),
        ("elm", nil, [6]), ("fir", .left, [7, 8]), ("gum", .down, [8]),
        // A reinstalled host that kept its key, one that claims a forgotten host's key, and one that uses such a key.
        ("hazel", nil, [9]), ("hazel", .left, [9]), ("ivy", nil, [11]), ("liar", .down, [12, 11]), ("oak", nil, [13, 14]),
        ("heir", .down, [13, 14]),
    ]

    private func plan(_ name: String, force: Bool = false, keys: [Int] = [], removed: [Int] = []) -> String {
        var status = TelemetrySnapshot(actor: Self.actor(1))
        (status.register.ownKeys, status.register.caKeys) = ([Self.key(1)], [Self.key(99)])
        for (number, host) in zip(1..., Self.hosts) {
            let address = Address(ipv4: 0x0A00_0000 + UInt32(number), port: 4_001)
            var known = RememberedHost(MemberRecord(actor: Self.actor(number), address: address, generation: 1), name: host.name)
            (known.advertisedKeys, known.metAt) = (host.keys.map(Self.key), Int64(number))
            known.observedKeys = [known.advertisedKeys[0]]
            if number > 1 { status.register.hosts.append(known) }
            guard let state = host.state else { continue }
            let member = Member(record: known.record, incarnation: 0, state: state, attributes: MemberAttributes(host: host.name))
            var report = HostReport(MemberReport(member))
            report.isSelf = number == 1
            status.hosts.append(report)
        }
        let removals = removed.map { HostRemoval(actor: Self.actor($0), name: "", scope: .permanent, author: Self.actor(1)) }
        let request = RemovalPlan.Request(name: name, actor: ActorID(name), isForced: force, keys: keys.map(Self.key))
        let cluster = RemovalPlan.Cluster(
            actor: status.actor, directory: HostDirectory(hosts: status.hosts, register: status.register), writers: [],
            removals: removals.map(\.record), revocations: RevocationList(), wasRemoved: false)
        do throws(RemovalPlan.Refusal) {
            let plan = try RemovalPlan(request, cluster: cluster)
            let spared = plan.spared.map { "\($0.key.bytes[0]) \($0.users.joined())" }
            return "\((plan.host?.actor.high ?? 0) >> 32) revokes \(plan.revoked.map { $0.bytes[0] }) spares (\(spared.joined()))"
                + (plan.predecessors.isEmpty ? "" : " with \(plan.predecessors.map { $0.high >> 32 })")
        } catch {
            return error.text
        }
    }

    @Test("removal plan: a host is found by name, address or actor ID")
    func names() {
        for name in ["cedar", "CEDAR", "10.0.0.3", "10.0.0.3:4001", "\(Self.actor(3))", "00000003"] {
            #expect(plan(name) == "3 revokes [3] spares (1 ash)", "\(name)")
        }
        #expect(plan("cedra").hasSuffix("did you mean 'cedar'?") && plan("0000000").hasPrefix("no host has"))
    }

    @Test("removal plan: a live host needs force, namesakes need an ID, and a repetition hits no other host")
    func refusals() {
        #expect(plan("ash").contains("is this host") && plan("10.0.0.2").contains("is alive"))
        #expect(plan("birch", force: true).contains("matches 2 hosts") && plan("elm").contains("\(Self.actor(5))"))
        #expect(plan("birch", force: true, removed: [4]).hasPrefix("2 revokes [2]") && plan("elm", removed: [6]).hasPrefix("6 "))
    }

    @Test("removal plan: the keys of other members and of CAs are never revoked")
    func keys() {
        #expect(plan("10.0.0.4") == "4 revokes [4] spares (2 birch)" && plan("fir") == "7 revokes [7] spares (8 gum)")
        #expect(plan("10.0.0.5") == "5 revokes [5] spares ()" && plan("cedar", keys: [99]).contains("belongs to a CA"))
        #expect(plan("unknown", keys: [42, 2]) == "0 revokes [42] spares (2 birch)")
    }

    @Test("removal plan: an absent host keeps its key, unless the removed host has taken it over")
    func absentHosts() {
        #expect(plan("10.0.0.9") == "9 revokes [] spares (9 hazel)" && plan("10.0.0.10") == plan("hazel"))
        #expect(plan("hazel") == "10 revokes [9] spares () with [9]")
        #expect(plan("liar") == "12 revokes [12] spares (11 ivy)" && plan("heir") == "14 revokes [13, 14] spares ()")
        #expect(plan("liar", keys: [11]) == "12 revokes [12, 11] spares ()" && plan("liar", removed: [11]) == plan("liar", keys: [11]))
    }

    @Test("removal plan: the admin commands survive their encoding, and bad arguments are refused")
    func encoding() throws {
        let request = HostRemovalRequest(name: "cedar", isForced: true, keys: [Self.key(1)], wait: 0)
        for command in [AdminCommand.host(.remove(request)), .host(.listRemoved), .host(.forget(name: "cedar", prunes: true))] {
            #expect(try AdminCommand(json: command.json) == command)
        }
        for fields in [#""name":"""#, #""name":"a","force":1"#, #""name":"a","keys":["x"]"#, #""name":"a","wait_secs":51"#] {
            #expect(throws: AdminCommand.Malformed.self) { try AdminCommand(json: Array(#"{"Cluster":{"Remove":{\#(fields)}}}"#.utf8)) }
        }
    }
}
