import PatinaHost
import PatinaProtocol
import Synchronization
import Testing

@testable import PatinaServices

@Suite("The key-value store in memory")
struct KeyValueMirrorTests {
    private final class Calls: Sendable {
        let names = Mutex<[String]>([])
    }

    private func change(_ key: String, _ value: String?, flags: UInt64 = 0) -> KeyValueMirror.Change {
        (Array(key.utf8), value.map { KeyValueCell(Array($0.utf8), flags: flags) })
    }

    private func loaded(_ keys: String..., limits: KeyValueIndex.Limits = .init(valueBytes: 1_000), now: Int64 = 1) -> KeyValueMirror {
        let mirror = KeyValueMirror(limits, now: now)
        mirror.beginLoading()
        mirror.load(keys.map { change($0, "1") })
        mirror.finishLoading()
        return mirror
    }

    private func key(_ text: String) -> KeyValueTopic { .key(Array(text.utf8)) }
    private func prefix(_ text: String) -> KeyValueTopic { .prefix(Array(text.utf8)) }

    private func contents(_ mirror: KeyValueMirror, _ start: String = "") -> [String]? {
        mirror.listing(of: prefix(start))?.entries.map { entry in
            String(decoding: entry.key, as: UTF8.self) + "=" + (entry.cell.map { String(decoding: $0.value, as: UTF8.self) } ?? "?")
        }
    }

    @Test("keys: an entry recognizes its value although that is not in memory")
    func digest() throws {
        let entry = try #require(loaded("a", limits: .init(valueBytes: 0)).listing(of: key("a"))?.entries.first)
        #expect(entry.cell == nil && entry.holds(KeyValueCell(Array("1".utf8))) && !entry.holds(KeyValueCell(Array("0".utf8))))
    }

    @Test("keys: an index moves, and a waiter wakes, only if its own topic changes")
    func indexes() throws {
        let mirror = loaded("a/1", "a/2", "b")
        let topics = [("a/1", key("a/1")), ("a/2", key("a/2")), ("new", key("new")), ("a/*", prefix("a/")), ("z*", prefix("z"))]
        func affected(by changes: KeyValueMirror.Change...) throws -> [String] {
            let calls = Calls()
            let before = try topics.map { try #require(mirror.listing(of: $0.1)).index }
            let numbers = zip(topics, before).map { topic, index in
                mirror.wait(for: topic.1, beyond: index) { calls.names.withLock { $0.append(topic.0) } }
            }
            mirror.apply(changes)
            for (topic, number) in zip(topics, numbers) { mirror.forget(try #require(number), of: topic.1) }
            let moved = zip(topics, before).filter { (mirror.listing(of: $0.1)?.index ?? 0) > $1 }.map(\.0.0)
            #expect(calls.names.withLock { $0.sorted() } == moved.sorted())
            return moved
        }
        let first = try #require(mirror.listing(of: key("a/1"))?.entries.first)
        #expect(try affected(by: change("b", "2"), change("a/1", "1"), change("gone", nil)) == [])
        #expect(try affected(by: change("a/1", "1", flags: 7)) == ["a/1", "a/*"])
        let second = try #require(mirror.listing(of: key("a/1"))?.entries.first)
        #expect(second.createIndex == first.createIndex && second.modifyIndex > first.modifyIndex)
        #expect(mirror.wait(for: key("a/1"), beyond: first.modifyIndex) {} == nil)
        #expect(try affected(by: change("a/1", nil)) == ["a/1", "a/*"])
        #expect(try affected(by: change("new", "")) == ["new"])
        #expect(try affected(by: change("a/1", "3")) == ["a/1", "a/*"])
        #expect(try #require(mirror.listing(of: key("a/1"))?.entries.first).createIndex > second.modifyIndex)
        #expect(contents(mirror, "a") == ["a/1=3", "a/2=1"])
        // A key may have been deleted while the agent was down.
        let last = try #require(mirror.listing(of: prefix(""))).index
        #expect(loaded(now: 1_000).wait(for: key("a/1"), beyond: last) {} == nil)
    }

    @Test("keys: nothing is served while loading, a change beats the row that is read, and unchanged keys keep their indexes")
    func loading() throws {
        let mirror = loaded("changed", "deleted", "gone", "same")
        let index = mirror.listing(of: key("same"))?.index
        mirror.invalidate()
        #expect(contents(mirror) == nil && mirror.outcome.current == nil)
        mirror.beginLoading()
        mirror.apply([change("changed", "new"), change("deleted", nil)])
        mirror.load([change("changed", "old"), change("deleted", "old"), change("same", "1")])
        #expect(contents(mirror) == nil)
        mirror.finishLoading()
        #expect(contents(mirror) == ["changed=new", "same=1"] && mirror.outcome.current != nil)
        #expect(mirror.listing(of: key("same"))?.index == index)
        mirror.beginLoading()
        mirror.invalidate()
        mirror.finishLoading()
        #expect(contents(mirror) == nil)
    }

    @Test("keys: values, deleted keys and keys are bounded")
    func limits() throws {
        let mirror = loaded("a", "b", "c", limits: .init(valueBytes: 4, keyBytes: 700, deletedKeys: 1))
        mirror.apply([change("d", "large")])
        #expect(contents(mirror) == ["a=1", "b=1", "c=1", "d=?"])
        let before = try #require(mirror.listing(of: key("d"))).index
        mirror.apply([change("d", "large")])
        #expect(mirror.listing(of: key("d"))?.index == before)
        mirror.apply([change("a", nil), change("b", nil)])
        #expect(try #require(mirror.listing(of: prefix("a"))).index > before)
        mirror.apply(["e", "f", "g"].map { change($0, "") })
        #expect(!mirror.hasRoom(for: Array("h".utf8)) && mirror.hasRoom(for: Array("e".utf8)))
        mirror.apply(["h", "i", "j", "k"].map { change($0, "") })
        #expect(contents(mirror) == nil && mirror.failure != nil)
    }
}
