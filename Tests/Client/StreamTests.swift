// Goal: streams outlive the agent, deliver everything once, and report when something was missed.
// Method: a real agent in this process that ends and starts again, and one as a process that is killed.

import Foundation
import PatinaClient
import PatinaIO
import Synchronization
import TestSupport
import Testing

@testable import PatinaAgent

@Suite("Client streams and real agents")
struct StreamTests {
    /// A client that wastes no time between attempts.
    private func client(_ url: String) throws -> AgentClient {
        var client = try AgentClient(url)
        client.reconnect = ReconnectOptions(firstPause: .milliseconds(10), longestPause: .milliseconds(50), attempts: 2_000)
        return client
    }

    private struct Note: Decodable, Sendable, Equatable {
        var id: Int
        var text: String
    }

    @Test("streams: a subscription and the change feed resume after a restart, and deliver what happened meanwhile")
    func restart() async throws {
        try await withTemporaryDirectory { directory in
            let agent = try RealAgent(in: directory)
            let client = try client(agent.url)
            var subscription = client.subscribe("SELECT text FROM notes").makeAsyncIterator()
            var feed = client.changes().makeAsyncIterator()
            var position: UInt64 = 0
            try await agent.run {
                try await client.execute("INSERT INTO notes VALUES (1, 'a')")
                #expect(try await subscription.next() == .begin(columns: ["text"], reason: nil))
                guard case .row(1, let row) = try await subscription.next() else { throw AgentClientError.misuse("no row came") }
                #expect(try row["text"] == "a")
                #expect(try await subscription.next() == .ready)
                guard case .begin(_, nil) = try await feed.next() else { throw AgentClientError.misuse("the feed did not begin") }
                try await client.execute("INSERT INTO notes VALUES (2, 'b')")
                guard case .insert(2, let second) = try await subscription.next() else { throw AgentClientError.misuse("no insert came") }
                #expect(try second["text"] == "b")
                position = try #require(try await feed.next()).id
            }
            try await agent.run {
                try await client.execute("UPDATE notes SET text = 'c' WHERE id = 1")
                guard case .update(1, let row) = try await subscription.next() else { throw AgentClientError.misuse("no update came") }
                #expect(try row["text"] == "c")
                // Another program goes on where the first one was.
                var later = client.changes(after: position, tables: ["notes"]).makeAsyncIterator()
                for event in [try await feed.next(), try await later.next()] {
                    guard case .change(let change) = event else {
                        throw AgentClientError.misuse("\(String(describing: event)) is no change")
                    }
                    #expect(change.table == "notes" && change.key == [.integer(1)] && change.id > position)
                    #expect(
                        try change.old?.decode(Note.self) == Note(id: 1, text: "a")
                            && change.new?.decode(Note.self) == Note(id: 1, text: "c"))
                }
            }
        }
    }

    @Test("streams: a subscription that the agent has forgotten is an error, or restarts and reports that")
    func forgotten() async throws {
        try await withTemporaryDirectory { directory in
            let agent = try RealAgent(in: directory)
            let client = try client(agent.url)
            var strict = client.subscribe("SELECT text FROM notes").makeAsyncIterator()
            var lenient = client.subscribe("SELECT text FROM notes", restart: true).makeAsyncIterator()
            try await agent.run {
                for _ in 0..<2 { _ = try await (strict.next(), lenient.next()) }
                try await client.execute("INSERT INTO notes VALUES (1, 'a')")
                for event in try await [strict.next(), lenient.next()] {
                    guard case .insert = event else { throw AgentClientError.misuse("\(String(describing: event)) is no insert") }
                }
            }
            for name in try FileManager.default.contentsOfDirectory(atPath: directory) where name.hasPrefix("state.db-subscriptions") {
                try FileManager.default.removeItem(atPath: "\(directory)/\(name)")
            }
            try await agent.run {
                do {
                    _ = try await strict.next()
                    Issue.record("nothing was lost")
                } catch AgentClientError.lost(_, let reason) {
                    #expect(reason.hasPrefix("could not find subscription"))
                }
                #expect(try await strict.next() == nil)
                guard case .begin(["text"], let reason?) = try await lenient.next() else {
                    throw AgentClientError.misuse("no beginning came")
                }
                #expect(reason.hasPrefix("could not find subscription"))
                guard case .row = try await lenient.next() else { throw AgentClientError.misuse("no row came") }
            }
        }
    }

    @Test("streams: live rows, and keys of a table that change")
    func liveRows() async throws {
        try await withTemporaryDirectory { directory in
            let agent = try RealAgent(in: directory)
            let client = try client(agent.url)
            try await agent.run {
                var notes = client.live("SELECT id, text FROM notes", as: Note.self).makeAsyncIterator()
                var updates = client.updates(of: "notes").makeAsyncIterator()
                #expect(try await notes.next() == [])
                #expect(try await updates.next() == .begin(reason: nil))
                try await client.execute(["INSERT INTO notes VALUES (1, 'a')", "INSERT INTO notes VALUES (2, 'b')"])
                #expect(try await notes.next() == [Note(id: 1, text: "a"), Note(id: 2, text: "b")])
                #expect(try await [updates.next(), updates.next()] == [.update(key: [.integer(1)]), .update(key: [.integer(2)])])
                try await client.execute("DELETE FROM notes WHERE id = ?", [1])
                #expect(try await notes.next() == [Note(id: 2, text: "b")])
                #expect(try await updates.next() == .delete(key: [.integer(1)]))
            }
        }
    }

    @Test("streams: cancelling the task ends one that waits, for the agent or for a change")
    func cancellation() async throws {
        try await withTemporaryDirectory { directory in
            let agent = try RealAgent(in: directory)
            var client = try client(agent.url)
            client.reconnect.longestPause = .seconds(3_600)
            client.reconnect.firstPause = .seconds(3_600)
            let pausing = OneShot<Void>()
            client.onReconnect = { _, _ in pausing.complete(()) }
            let ready = ScriptedBackend.Box(Mutex(0))
            let follow = { @Sendable [client] () async throws -> Void in
                for try await event in client.subscribe("SELECT id FROM notes") where event == .ready { ready.mutex.withLock { $0 += 1 } }
            }
            var tasks: [Task<Void, any Error>] = []
            try await agent.run {
                tasks = [Task(operation: follow), Task(operation: follow)]
                #expect(await eventually { ready.mutex.withLock { $0 } == 2 })
                tasks[0].cancel()
                await #expect(throws: AgentClientError.cancelled) { try await tasks[0].value }
            }
            _ = await pausing.wait()
            tasks[1].cancel()
            await #expect(throws: AgentClientError.cancelled) { try await tasks[1].value }
        }
    }

    @Test("streams: an agent that is killed again and again costs a subscription nothing")
    func killed() async throws {
        // Beside the tests, wherever they were built.
        let tests = URL(fileURLWithPath: try FileManager.default.destinationOfSymbolicLink(atPath: "/proc/self/exe"))
        let patina = tests.deletingLastPathComponent().appending(path: "patina").path(percentEncoded: false)
        try #require(FileManager.default.isExecutableFile(atPath: patina), "build the agent first: swift build --product patina")
        let cluster = try DevelopmentCluster(.init(nodes: 1, executable: patina))
        let result = await Task {
            let node = cluster.nodes[0]
            let port = try HeldPort(node.api)
            defer { withExtendedLifetime(port) {} }
            try await cluster.start()
            let client = try client("http://\(node.api)")
            var events = client.subscribe("SELECT id FROM notes").makeAsyncIterator()
            for _ in 0..<2 { _ = try await events.next() }
            for id in 1...6 {
                try await client.execute("INSERT INTO notes (id) VALUES (?)", [id])
                // Before the first change there is no position to resume from; every other change is delivered after the agent is back.
                if id % 2 == 1 { try await self.expect(id, from: &events) }
                await cluster.kill(node)
                try await cluster.launch(node)
                try await cluster.waitUntilReady(node)
                if id % 2 == 0 { try await self.expect(id, from: &events) }
            }
        }.result
        await cluster.stop()
        try result.get()
    }

    private func expect(_ id: Int, from events: inout EventStream<SubscriptionEvent>.AsyncIterator) async throws {
        guard case .insert(_, let row) = try await events.next() else { throw AgentClientError.misuse("no insert came") }
        #expect(try row["id"] == id)
    }
}
