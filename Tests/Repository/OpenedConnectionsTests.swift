// Goal: every SQLite connection is opened by `Connection`, which guards SQLite's functions unless the caller opts out.
// Method: the sources are searched for the calls that open one.

import Testing

enum OpenedConnections {
    static let place = "Sources/SQLite/Connection/Connection.swift"

    static func calls(in file: RepositoryFile) -> [Violation] {
        guard file.text[...].has("sqlite3_open") else { return [] }
        return file.codeLines.enumerated().filter { $0.element.has("sqlite3_open") }.map {
            Violation(path: file.path, line: $0.offset + 1, message: "open connections with `Connection`, which guards SQLite's functions")
        }
    }
}

@Suite struct OpenedConnectionsTests {
    private func lines(_ text: String) -> [Int] {
        OpenedConnections.calls(in: RepositoryFile(path: "Sources/A.swift", text: text)).map(\.line)
    }

    @Test("repository: SQLite connections are opened in one place")
    func tree() {
        let calls = FileShapeTests.swift.filter { $0.path.hasPrefix("Sources/") }.flatMap(OpenedConnections.calls)
        #expect(calls.map(\.path) == [OpenedConnections.place], "\(calls)")
    }

    @Test(
        "opened connections: each form is reported",
        arguments: ["sqlite3_open(path, &handle)", "let code = sqlite3_open_v2(path, &handle, flags, nil)", "let open = sqlite3_open16"])
    func reported(line: String) {
        #expect(lines("\n" + line) == [2])
    }

    @Test("opened connections: a comment is not reported")
    func accepted() {
        #expect(lines("// As sqlite3_open_v2 does.") == [])
    }
}
