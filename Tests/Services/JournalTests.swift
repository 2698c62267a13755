// Goal: what was registered is there after a restart and after a crash at any byte, and keeping one more costs what it has to say.

import Glibc
import PatinaIO
import PatinaJSON
import Testing

@testable import PatinaDiscovery
@testable import PatinaServices

@Suite struct JournalTests {
    private func withFolder(_ body: (String) throws -> Void) throws {
        let folder = try Files.makeTemporaryDirectory(prefix: "patina-journal-")
        defer { try? Files.remove(folder) }
        try body("\(folder)/services")
    }

    private func entry(_ id: String, _ more: String = "", kind: ServiceJournal.Kind = .service) throws -> ServiceJournal.Entry {
        let key = kind == .service ? "ID" : "CheckID"
        return (.init(kind: kind, id: id), .members((key, .string(id)), ("Notes", .string(more))))
    }

    private func ids(_ path: String) throws -> [String] { try ServiceJournal(AgentFile(path)).load().map(\.key.id) }

    @Test("journal: one more definition adds its own bytes, however many there are")
    func cost() throws {
        try withFolder { path in
            let journal = ServiceJournal(AgentFile(path))
            _ = try journal.write((0..<3_000).map { try entry("service-\($0)", String(repeating: "x", count: 200)) })
            let before = try Files.read(path).count
            // A full rewrite replaces the file.
            var (first, second) = (stat(), stat())
            try #require(stat(path, &first) == 0)
            _ = try journal.write([try entry("one")])
            #expect(stat(path, &second) == 0 && first.st_ino == second.st_ino)
            #expect(try Files.read(path).count - before < 100)
            // The same again says nothing.
            let after = try Files.read(path)
            #expect(try journal.write([try entry("one")]).isEmpty)
            #expect(try Files.read(path) == after)
            #expect(try ids(path).count == 3_001)
        }
    }

    @Test("journal: it does not grow for ever, and is one document after a clean end, as builds before this one read it")
    func size() throws {
        try withFolder { path in
            let journal = ServiceJournal(AgentFile(path))
            for number in 0..<200 { _ = try journal.write([try entry("s", "\(number) " + String(repeating: "x", count: 2_000))]) }
            #expect(try Files.read(path).count < 2 * ServiceJournal.Limits.lineBytes)
            _ = try journal.write([try entry("c", kind: .check), (.init(kind: .service, id: "s"), nil)])
            try journal.tidy()
            let document = try JSONValue(json: try Files.read(path))
            #expect(document["services"] == .array([]) && document["checks"]?.array?.count == 1)
        }
    }

    @Test("journal: a crash at any byte leaves all that was kept before, and what comes after it is kept")
    func crashes() throws {
        try withFolder { path in
            let journal = ServiceJournal(AgentFile(path))
            _ = try journal.write([try entry("a"), try entry("b", kind: .ownCheck)])
            let whole = try Files.read(path).count
            _ = try journal.write([try entry("c", "{}\u{FC}"), (.init(kind: .service, id: "a"), nil)])
            let bytes = try Files.read(path)
            for length in whole...bytes.count {
                try Files.write(Array(bytes[..<length]), to: path)
                let again = ServiceJournal(AgentFile(path))
                #expect(
                    try again.load().map(\.key.id) == (length == bytes.count ? ["b", "c"] : ["b", "a"]), "\(length) of \(bytes.count) bytes"
                )
                _ = try again.write([try entry("d")])
                #expect(try ids(path) == (length == bytes.count ? ["b", "c", "d"] : ["b", "a", "d"]))
                // Builds before this one read one document, and a start leaves one, whatever was cut off.
                try Files.write(Array(bytes[..<length]), to: path)
                let next = ServiceJournal(AgentFile(path))
                _ = try next.load()
                try next.tidy()
                #expect((try? JSONValue(json: try Files.read(path))) != nil, "\(length) of \(bytes.count) bytes")
            }
        }
    }

    @Test("journal: what builds before this one wrote is read")
    func released() throws {
        try withFolder { path in
            let text = "{\n  \"services\": [\n    {\n      \"Name\": \"web\"\n    }\n  ],\n  \"checks\": [{\"CheckID\": \"c\"}]\n}"
            try Files.write(Array(text.utf8), to: path)
            let journal = ServiceJournal(AgentFile(path))
            #expect(try journal.load().map(\.key) == [.init(kind: .check, id: "c"), .init(kind: .service, id: "web")])
            _ = try journal.write([try entry("x")])
            #expect(try ids(path) == ["c", "web", "x"])
        }
    }

    @Test("journal: what cannot be kept changes nothing, and can be taken back")
    func failures() throws {
        try withFolder { path in
            let journal = ServiceJournal(AgentFile(path))
            _ = try journal.write([try entry("a", "old")])
            let former = try journal.write([try entry("a", "new"), try entry("b")])
            _ = try journal.write(former)
            #expect(try ServiceJournal(AgentFile(path)).load().map(\.value) == [try #require(try entry("a", "old").value)])
            let nowhere = ServiceJournal(AgentFile("\(path)/nowhere"))
            #expect(throws: FileFailure.self) { _ = try nowhere.write([try entry("a")]) }
            // Not taken for known.
            #expect(throws: FileFailure.self) { _ = try nowhere.write([try entry("a")]) }
            // More than could be read again.
            let small = ServiceJournal(AgentFile("\(path)-small"), fileBytes: 3 * ServiceJournal.Limits.lineBytes)
            let large = String(repeating: "x", count: ServiceJournal.Limits.lineBytes / 2)
            _ = try small.write([try entry("a", large)])
            #expect(throws: FileFailure.self) { _ = try small.write([try entry("b", large)]) }
            _ = try small.write([(.init(kind: .service, id: "a"), nil)])
            #expect(try small.write([try entry("b", large)]).count == 1)
            try Files.write(Array("{\"services\": [}\n".utf8), to: path)
            #expect(throws: FileFailure.self) { _ = try ServiceJournal(AgentFile(path)).load() }
        }
    }
}
