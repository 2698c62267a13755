// Goal: a built-in table appears when it is first needed, and never defers a version or prevents a snapshot.

import PatinaProtocol
import Testing

@testable import PatinaStore

@Suite struct OnDemandTablesTests {
    private static func file(_ name: String, _ more: String = "") -> SchemaFile {
        SchemaFile(path: name, text: "CREATE TABLE \(name) (id TEXT NOT NULL PRIMARY KEY, v TEXT\(more))")
    }

    /// - Parameter isOlder: like a release that compares all tables and creates none by itself.
    private func store(_ tables: [String] = [], isOlder: Bool = false) throws -> Store {
        var options = StoreOptions()
        options.simulated = true
        if !isOlder { options.builtIn = BuiltInTables(original: [Self.file("one"), Self.file("two")], later: [Self.file("late")]) }
        let store = try Store(.memory(name: StoreLocation.uniqueName("on-demand")), options: options)
        _ = try store.applySchema((["own"] + tables).map { Self.file($0) })
        for table in ["own"] + tables { try store.run("INSERT INTO \(table) VALUES ('\(store.actor)', 'x')") }
        return store
    }

    private func tables(of store: Store) -> [String] { store.catalog.tables.map(\.name).sorted() }

    private func agree(_ sender: Store, _ receiver: Store) -> Bool {
        guard case .facts(let offered)? = sender.ask(.estimate([])), case .facts(let wanted)? = receiver.ask(.assess) else { return false }
        return ([wanted.shape] + wanted.otherShapes).contains(where: ([offered.shape] + offered.otherShapes).contains)
    }

    @Test("built-in tables: a local write creates its table, and the transactions of its group keep their order")
    func localWrite() throws {
        let store = try store()
        var waiting = ["INSERT INTO own VALUES ('a', 1)", "INSERT INTO LATE VALUES ('a', 1)", "INSERT INTO other VALUES ('a', 1)"][...]
        let results = store.transactTogether { waiting.popFirst().map { SharedTransaction([Statement($0)]) } }
        #expect(try results.map { try $0.get().version } == [2, 3])
        let rest = store.transactTogether { waiting.popFirst().map { SharedTransaction([Statement($0)]) } }
        #expect(throws: StoreError.self) { try rest[0].get() }
        #expect(tables(of: store) == ["late", "own"])
        try store.expectSound()
    }

    @Test("built-in tables: a remote version is merged at once, also if it starts with another table")
    func remoteWrite() throws {
        let (writer, reader) = (try store(), try store())
        _ = try writer.applySchema([Self.file("two")])
        try writer.run("INSERT INTO own VALUES ('a', 1)", "INSERT INTO two VALUES ('a', 1)")
        try reader.learn(from: writer)
        #expect(reader.waitingVersions == 0)
        #expect(try reader.text("SELECT id FROM two") == ["a"])
        #expect(tables(of: reader) == ["one", "own", "two"])
    }

    @Test(
        "built-in tables: a snapshot is installed whichever side has them, and the receiver keeps its own rows",
        arguments: [[], ["one", "two"], ["late"], ["one", "two", "late"]], [[], ["one", "two"], ["late"]])
    func snapshot(atSender: [String], atReceiver: [String]) throws {
        let (sender, receiver) = (try store(atSender), try store(atReceiver))
        #expect(agree(sender, receiver))
        #expect(receiver.refusal(of: try sender.makeCopy()) == nil)
        for table in Set(atSender + atReceiver) {
            #expect(try receiver.text("SELECT id FROM \(table)").count == (atSender + atReceiver).count { $0 == table })
        }
        try receiver.expectSound()
    }

    @Test("built-in tables: an older release can always send a snapshot, and is offered only one that it can install")
    func olderRelease() throws {
        for (older, newer) in [([], ["one", "two", "late"]), (["one", "two"], []), (["one", "two"], ["one", "two", "late"])] {
            let (old, new) = (try store(older, isOlder: true), try store(newer))
            #expect(!agree(new, old))
            #expect(agree(old, new))
            #expect(new.refusal(of: try old.makeCopy()) == nil)
        }
        #expect(agree(try store(["one", "two"]), try store(["one", "two"], isOlder: true)))
    }

    @Test("built-in tables: other differences still prevent a snapshot")
    func otherSchema() throws {
        #expect(!agree(try store(["extra"]), try store()))
        let sender = try store()
        _ = try sender.applySchema([Self.file("late", ", mine TEXT")])
        #expect(try store().refusal(of: try sender.makeCopy())?.contains("different tables") == true)
    }
}
