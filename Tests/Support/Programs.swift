import Foundation

/// A fresh directory that is removed at the end.
public func withTemporaryDirectory<Result>(_ body: (_ path: String) async throws -> Result) async throws -> Result {
    // Short, because the length of socket paths is limited.
    let path = "/tmp/patina-\(UInt32.random(in: 0...UInt32.max))"
    try FileManager.default.createDirectory(atPath: path, withIntermediateDirectories: false)
    defer { try? FileManager.default.removeItem(atPath: path) }
    return try await body(path)
}

/// Makes a file, or replaces its contents.
public func makeFile(_ path: String, _ contents: [UInt8] = []) {
    precondition(FileManager.default.createFile(atPath: path, contents: Data(contents)), "\(path) cannot be made")
}

/// A finished program: its exit code and what it wrote.
public struct ProgramOutput: Sendable {
    public var code: Int32
    public var output: [UInt8]
    public var errors: String
    public var text: String { String(decoding: output, as: UTF8.self) }
}

/// Runs a program to its end. Its output goes through files: a pipe would fill up.
public func run(_ program: String, _ arguments: [String]) async throws -> ProgramOutput {
    try await withTemporaryDirectory { directory in
        let files = ["out", "err"].map { "\(directory)/\($0)" }
        for file in files { makeFile(file) }
        let process = Process()
        process.executableURL = URL(fileURLWithPath: "/usr/bin/env")
        process.arguments = [program] + arguments
        process.standardOutput = try FileHandle(forWritingTo: URL(fileURLWithPath: files[0]))
        process.standardError = try FileHandle(forWritingTo: URL(fileURLWithPath: files[1]))
        process.standardInput = FileHandle.nullDevice
        let code: Int32 = try await withCheckedThrowingContinuation { continuation in
            process.terminationHandler = { continuation.resume(returning: $0.terminationStatus) }
            do { try process.run() } catch { continuation.resume(throwing: error) }
        }
        let contents = files.map { Array(FileManager.default.contents(atPath: $0) ?? Data()) }
        return ProgramOutput(code: code, output: contents[0], errors: String(decoding: contents[1], as: UTF8.self))
    }
}
