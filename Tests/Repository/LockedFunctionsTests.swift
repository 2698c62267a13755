// Goal: no function is by itself the value behind a lock.
// Method: the sources are searched for such types.

import Testing

/// `withLock` passes its value `inout` through generic code. Swift wraps a function for that on the way in and again on the way out, and
/// stores the result, also when it was only read. So each use makes the function two calls deeper, until the stack overflows: after
/// 130,000 uses. A function in a struct is passed as it is.
enum LockedFunctions {
    static func check(_ file: RepositoryFile) -> [Violation] {
        guard file.text[...].has("Mutex<") || file.text[...].has("Monitor<") else { return [] }
        return file.codeLines.enumerated().filter { locksFunction($0.element) }.map {
            Violation(path: file.path, line: $0.offset + 1, message: "a function behind a lock grows with each use: put it into a struct")
        }
    }

    private static func locksFunction(_ line: Substring) -> Bool {
        guard line.has("->") else { return false }
        return ["Mutex<", "Monitor<"].contains { lock in
            // The first ">" behind it ends the type, or is that of an arrow within it.
            line.ranges(of: lock).contains { line[$0.upperBound...].prefix { $0 != ">" }.last == "-" }
        }
    }
}

@Suite struct LockedFunctionsTests {
    private func lines(_ text: String) -> [Int] { LockedFunctions.check(RepositoryFile(path: "Sources/A.swift", text: text)).map(\.line) }

    @Test("repository: no function is the value behind a lock")
    func tree() {
        #expect(FileShapeTests.swift.filter { $0.path.hasPrefix("Sources/") }.flatMap(LockedFunctions.check) == [])
    }

    @Test(
        "locked functions: each form is reported",
        arguments: [
            "let a = Monitor<(@Sendable () -> Void)?>(nil)", "let a = Mutex<@Sendable () -> [B]>({ [] })",
            "let a: Mutex<(b: Int, c: () -> Void)>",
        ])
    func reported(line: String) {
        #expect(lines("\n" + line) == [2])
    }

    @Test("locked functions: an arrow beside a lock is not", arguments: ["func a(_ b: Monitor<B>) -> Bool", "func a() -> Mutex<[B]>"])
    func accepted(line: String) {
        #expect(lines(line) == [])
    }
}
