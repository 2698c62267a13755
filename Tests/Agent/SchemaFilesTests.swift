import Glibc
import PatinaStore
import TestSupport
import Testing

@testable import PatinaAgent

/// Schema files as they lie in directories.
@Suite("Schema files")
struct SchemaFilesTests {
    private static let sql = "CREATE TABLE a (id TEXT PRIMARY KEY NOT NULL);\n"

    private func failure(_ paths: [String]) -> String {
        do { return "read \(try SchemaFiles.load(paths).count) files" } catch { return error.description }
    }

    @Test("schema files: what editors, archives and people leave in a directory is passed over, and named where it may be missed")
    func leftovers() async throws {
        try await withTemporaryDirectory { directory in
            for name in ["b.sql", "a.sql", "._a.sql", "#a.sql#", "a.sql~", "a.sql.swp", "notes.txt", ".hidden.sql", "C.SQL"] {
                makeFile("\(directory)/\(name)", name.hasPrefix("._") ? [0, 5, 0x16, 7] : Array(Self.sql.utf8))
            }
            #expect(symlink("user@host.123:456", "\(directory)/.#b.sql") == 0)
            #expect(symlink("/nonexistent/d.sql", "\(directory)/d.sql") == 0)
            #expect(symlink("a.sql", "\(directory)/e.sql") == 0)
            #expect(mkdir("\(directory)/old.sql", 0o755) == 0)
            #expect(mkfifo("\(directory)/pipe.sql", 0o644) == 0)
            var notes: [String] = []
            let files = try SchemaFiles.load([directory]) { notes.append($0) }
            #expect(files == ["a.sql", "b.sql", "e.sql"].map { SchemaFile(path: "\(directory)/\($0)", text: Self.sql) })
            #expect(notes.map { $0.prefix { $0 != " " } } == ["C.SQL", "d.sql", "old.sql", "pipe.sql"].map { "\(directory)/\($0)" })
        }
    }

    @Test("schema files: a mark, other line ends and UTF-16 are read; what is no text is refused with place and cause")
    func text() async throws {
        try await withTemporaryDirectory { directory in
            let file = "\(directory)/a.sql"
            let saved = "\u{FEFF}" + Self.sql.replacing("\n", with: "\r\n")
            for bytes in [Array(saved.utf8), saved.utf16.flatMap { [UInt8($0 >> 8), UInt8(truncatingIfNeeded: $0)] }] {
                makeFile(file, bytes)
                let files = try SchemaFiles.load([file])
                #expect(files == [SchemaFile(path: file, text: Self.sql)])
            }
            makeFile(file, Array(Self.sql.utf8) + [0x2D, 0x2D, 0xE4])
            #expect(failure([directory]).hasPrefix("db.schema_paths: \(file):2: the byte 0xE4 is not valid UTF-8"))
            makeFile(file, Array("SELECT\0".utf8))
            #expect(failure([directory]).contains("NUL"))
        }
    }

    @Test("schema files: what is missing or cannot be read says why")
    func unreadable() async throws {
        try await withTemporaryDirectory { directory in
            #expect(failure(["\(directory)/none"]) == "db.schema_paths: \(directory)/none: there is no such file or directory")
            #expect(symlink("loop.sql", "\(directory)/loop.sql") == 0)
            #expect(failure(["\(directory)/loop.sql"]).contains("Too many levels of symbolic links"))
            #expect(failure([directory]) == "read 0 files")
        }
    }
}
