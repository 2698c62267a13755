// Goal: DDL and seeding are refused, with the reason, exactly while some host could not follow them.

import PatinaProtocol
import Testing

@testable import PatinaHost

@Suite struct SchemaChangeGateTests {
    private static func peer(_ name: String, shared: Bool, digest: UInt64 = 7, isPresent: Bool = true) -> SchemaChangeGate.Peer {
        var (report, schema) = (NodeHealth(), SchemaHealth())
        (schema.isShared, schema.digest) = (shared, digest)
        report.schema = schema
        return .init(name: name, isPresent: isPresent, features: shared ? [.core, .sharedSchema] : .core, report: report)
    }

    private static func view(_ phase: HostView.Phase, mayAnswer: Bool = true) -> HostView {
        var view = HostView()
        (view.phase, view.mayAnswer) = (phase, mayAnswer)
        return view
    }

    @Test("schema gate: older releases and hosts with files are named with their own fixes")
    func unableHosts() throws {
        let older = SchemaChangeGate.Peer(name: "ash", features: .core, report: NodeHealth())
        let peers = [older, Self.peer("birch", shared: false), Self.peer("cedar", shared: true)]
        let refusal = try #require(SchemaChangeGate(peers: peers).refusal)
        #expect(refusal.contains("0.5.0 or later with db.schema = \"shared\" on ash;") && refusal.contains("\"shared\" on birch,"))
        #expect(!refusal.contains("cedar") && SchemaChangeGate(peers: [peers[2]]).refusal == nil)
        #expect(SchemaChangeGate(peers: [.init(name: "oldest")]).refusal?.contains("oldest") == true)
    }

    @Test("schema gate: a stopped host counts unless it is known to follow")
    func stoppedHosts() {
        #expect(SchemaChangeGate(peers: [Self.peer("ash", shared: false, isPresent: false)]).refusal?.contains("cluster remove") == true)
        #expect(SchemaChangeGate(peers: [Self.peer("ash", shared: true, isPresent: false)]).refusal == nil)
        let remembered = SchemaChangeGate.Peer(name: "ash", isPresent: false)
        #expect(SchemaChangeGate(peers: [remembered]).refusal == nil)
        #expect(SchemaChangeGate(isSeeded: false, peers: [remembered]).refusal != nil)
    }

    @Test("schema gate: a host must have synced, and to seed it must also have caught up")
    func syncing() {
        #expect(SchemaChangeGate(view: Self.view(.catchingUp, mayAnswer: false)).refusal?.contains("not synced") == true)
        #expect(SchemaChangeGate(view: Self.view(.catchingUp)).refusal == nil)
        #expect(SchemaChangeGate(view: Self.view(.catchingUp), isSeeded: false).refusal != nil)
    }

    @Test("schema gate: only a host that has the tables of all others may seed")
    func seeding() {
        func refusal(digest: UInt64, _ peers: SchemaChangeGate.Peer...) -> String? {
            SchemaChangeGate(isSeeded: false, digest: digest, peers: peers).refusal
        }
        #expect(refusal(digest: 7, Self.peer("ash", shared: true), Self.peer("empty", shared: true, digest: 0)) == nil)
        #expect(refusal(digest: 8, Self.peer("ash", shared: true))?.contains("differ from those of ash") == true)
        #expect(refusal(digest: 0, Self.peer("ash", shared: true)) != nil)
        #expect(refusal(digest: 7, .init(name: "silent", features: .sharedSchema))?.contains("silent") == true)
        #expect(SchemaChangeGate(digest: 8, peers: [Self.peer("ash", shared: true)]).refusal == nil)
    }

    @Test("schema gate: a host purges only if it has caught up, and agrees with all hosts or, later, with a majority")
    func purging() {
        let (up, down) = (Self.peer("ash", shared: true), Self.peer("birch", shared: true, isPresent: false))
        #expect(SchemaChangeGate(digest: 7, peers: [up]).retentionsBeforePurge == 1)
        #expect(SchemaChangeGate(digest: 7, peers: [up, down]).retentionsBeforePurge == 2)
        #expect(SchemaChangeGate(digest: 7, peers: [down]).retentionsBeforePurge == nil)
        #expect(SchemaChangeGate(digest: 8, peers: [up]).retentionsBeforePurge == nil)
        #expect(SchemaChangeGate(view: Self.view(.gaveUp), digest: 7, peers: [up]).retentionsBeforePurge == nil)
        var cutOff = up
        cutOff.report?.schema?.lacksMajority = true
        #expect(SchemaChangeGate(digest: 7, peers: [up, cutOff]).retentionsBeforePurge == nil)
    }
}
