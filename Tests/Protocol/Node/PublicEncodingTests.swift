// Goal: a program with its own engine sees only the frozen public enums, so every package value survives the trip through them.
// Method: encode each kind of value, decode it, and compare.

import Testing

@testable import PatinaCore
@testable import PatinaProtocol

@Suite struct PublicEncodingTests {
    @Test(
        "public encoding: a task survives as an operation",
        arguments: [
            StoreTask.apply(chunks: [], empties: []), .read(ReadRequest(wants: [], byteLimit: 0)), .saveMembers([]),
            .audit(.survey(after: AuditPlace())), .snapshot(.install),
        ])
    func task(_ task: StoreTask) { #expect(StoreTask(StoreOperation(task)) == task) }

    @Test("public encoding: a reply survives as a result, given the kind of its task")
    func reply() {
        let replies: [(StoreTask.Kind, StoreReply)] = [
            (.apply, .applied(changes: [], refused: [])), (.read, .read(chunks: [], empties: [], remaining: [])),
            (.saveMembers, .savedMembers), (.audit, .audit(.outdated)), (.audit, .unsupported), (.snapshot, .snapshot(.piece([3]))),
            (.snapshot, .unsupported), (.snapshot, .failed(reason: "disk")),
        ]
        for (kind, reply) in replies { #expect(StoreReply(StoreResult(reply), answering: kind) == reply) }
    }

    @Test("public encoding: a command survives as an event, and an update of the store is not mistaken for one")
    func input() {
        let commands: [NodeCommand] = [
            .audit, .move(to: Sample.address(2)), .reportHealth([1, 2]), .requestLags, .gossipHealth, .handOver(timeout: .seconds(3)),
        ]
        for command in commands { #expect(Event(NodeInput.command(command)).encodedCommand == command) }
        let merged = [LedgerChange.completed(Sample.actor(1), versions: 1...2)]
        for update in [StoreUpdate(changes: merged), .init(mayAcceptRefused: true), .init(changes: merged, mayAcceptRefused: true)] {
            #expect(StoreUpdate(encoded: update.encoded) == update)
            #expect(Event(NodeInput.storeUpdated(update)).encodedCommand == nil)
        }
    }
}
