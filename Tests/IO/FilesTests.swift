import Glibc
import Testing

@testable import PatinaIO

@Suite struct FilesTests {
    private func inDirectory(_ body: (String) throws -> Void) throws {
        let directory = try Files.makeTemporaryDirectory(prefix: "patina-files-")
        defer { try? Files.remove(directory) }
        try body(directory)
    }

    @Test("files: what is written is read, whatever its length", arguments: [0, 1, 4_095, 4_096, 4_097, 3_000_000])
    func readAndWrite(count: Int) throws {
        try inDirectory { directory in
            let bytes = (0..<count).map { UInt8(truncatingIfNeeded: $0 &* 31) }
            try Files.write([1, 2, 3], to: "\(directory)/a")
            try Files.write(bytes, to: "\(directory)/a")
            #expect(try Files.read("\(directory)/a") == bytes)
            #expect(try Files.read("\(directory)/a", limit: count) == bytes)
            if count > 0 { #expect(throws: SystemError.self) { try Files.read("\(directory)/a", limit: count - 1) } }
        }
    }

    @Test("files: a replaced file has the new content and its mode, and nothing is left beside it")
    func replace() throws {
        try inDirectory { directory in
            try Files.write([1], to: "\(directory)/key")
            try Files.replace("\(directory)/key", with: [2], mode: 0o600)
            #expect(try Files.read("\(directory)/key") == [2])
            var status = stat()
            try #require(stat("\(directory)/key", &status) == 0)
            #expect(status.st_mode & 0o777 == 0o600)
            #expect(try Files.list(directory) == ["key"])
        }
    }

    @Test("files: a pipe is never replaced, and what the system does not let replace is not lost")
    func irreplaceable() throws {
        try inDirectory { directory in
            try #require(mkfifo("\(directory)/pipe", 0o600) == 0)
            #expect(throws: SystemError("replace \(directory)/pipe", code: ENOTSUP)) { try Files.replace("\(directory)/pipe", with: [1]) }
            #expect(throws: SystemError.self) { try Files.renew("\(directory)/pipe", with: [1]) }
            try Files.makeDirectory("\(directory)/a")
            #expect(throws: SystemError.self) { try Files.replace("\(directory)/a", with: [1]) }
            #expect(try Files.list(directory) == ["a", "pipe"])
        }
    }

    @Test("files: another user's file stays readable for its owner", .enabled(if: geteuid() == 0, "only root has files of others"))
    func owners() throws {
        // For this thread alone, which then has no more rights than that user.
        let symbol = try #require(dlsym(nil, "setfsuid"))
        let become = unsafeBitCast(symbol, to: (@convention(c) (uid_t) -> CInt).self)
        try inDirectory { directory in
            try #require(chown(directory, 1_234, 0) == 0)
            // Mode before; whether it is still the owner's file afterwards.
            let files: [(mode_t, Bool)] = [(0o660, true), (0o664, false), (0o600, false)]
            for (mode, isKept) in files {
                let path = "\(directory)/\(mode)"
                try Files.write([1, 2, 3], to: path)
                try #require(chown(path, 4_321, 0) == 0 && chmod(path, mode) == 0)
                _ = become(1_234)
                defer { _ = become(0) }
                try Files.renew(path, with: [4])
                _ = become(0)
                var status = stat()
                try #require(stat(path, &status) == 0)
                #expect(status.st_uid == (isKept ? 4_321 : 1_234) && status.st_mode & 0o7777 == mode)
                #expect(try Files.read(path) == [4])
            }
            #expect(try Files.list(directory).count == files.count)
        }
    }

    @Test("files: a secret is not taken from its owner, and no other group gains access", .enabled(if: geteuid() == 0, "needs root"))
    func secrets() throws {
        let symbol = try #require(dlsym(nil, "setfsuid"))
        let become = unsafeBitCast(symbol, to: (@convention(c) (uid_t) -> CInt).self)
        try inDirectory { directory in
            let path = "\(directory)/key"
            try Files.write([1], to: path)
            try #require(chown(directory, 1_234, 0) == 0 && chown(path, 4_321, 4_321) == 0 && chmod(path, 0o640) == 0)
            _ = become(1_234)
            defer { _ = become(0) }
            #expect(throws: SystemError.self) { try Files.renewSecret(path, with: [2]) }
            #expect(try Files.list(directory) == ["key"])
            try Files.renew(path, with: [3])
            var status = stat()
            try #require(stat(path, &status) == 0)
            #expect(status.st_gid != 4_321 && status.st_mode & 0o7777 == 0o600)
        }
    }

    @Test("files: where a path leads, through links to what is there or not yet")
    func destinations() throws {
        try inDirectory { directory in
            let real = try #require(Files.resolved(directory))
            try Files.makeDirectory("\(directory)/available")
            try Files.makeDirectory("\(directory)/enabled")
            try #require(mkfifo("\(directory)/pipe", 0o600) == 0)
            let links = [
                ("enabled/web", "../available/web"), ("current", "enabled"), ("chain", "current/web"), ("circle", "circle"),
                ("line", "pipe"), ("folder", "/"), ("output", "/proc/self/fd/1"), ("error", "/proc/self/fd/2"),
            ]
            for (name, target) in links { try #require(symlink(target, "\(directory)/\(name)") == 0) }
            #expect(try FileDestination("\(directory)/new/file") == .file("\(directory)/new/file"))
            #expect(try FileDestination("\(directory)/enabled/web") == .file("\(real)/available/web"))
            #expect(try FileDestination("\(directory)/chain") == .file("\(real)/available/web"))
            #expect(try FileDestination("\(directory)/line") == .stream("\(real)/pipe"))
            #expect(try FileDestination("\(directory)/output") == .output(1))
            #expect(try FileDestination("\(directory)/error") == .output(2))
            #expect(try FileDestination("\(directory)/folder") == .other("a directory"))
            #expect(try FileDestination("\(directory)/none/") == .other("a directory"))
            #expect(throws: SystemError.self) { try FileDestination("\(directory)/circle") }
        }
    }

    @Test("files: a pipe gets the whole text, and a pipe without a reader is an error at once")
    func streams() throws {
        try inDirectory { directory in
            let path = "\(directory)/pipe"
            try #require(mkfifo(path, 0o600) == 0)
            #expect(throws: SystemError("open \(path)", code: ENXIO)) { try Files.send([1], toStream: path, timeout: .zero) }
            let reader = open(path, O_RDONLY | O_NONBLOCK)
            defer { close(reader) }
            let bytes = (0..<10_000).map { UInt8(truncatingIfNeeded: $0) }
            try Files.send(bytes, toStream: path, timeout: .zero)
            var found = [UInt8](repeating: 0, count: 20_000)
            #expect(read(reader, &found, found.count) == bytes.count)
            #expect(found.starts(with: bytes))
            // More than a pipe holds.
            let many = [UInt8](repeating: 0, count: 4 << 20)
            #expect(throws: SystemError("write", code: ETIMEDOUT)) { try Files.send(many, toStream: path, timeout: .zero) }
            // A counter accepts a small value, but not the greatest number.
            let symbol = try #require(dlsym(nil, "eventfd"))
            let counter = unsafeBitCast(symbol, to: (@convention(c) (CUnsignedInt, CInt) -> CInt).self)(1, O_NONBLOCK)
            defer { close(counter) }
            let greatest = [UInt8](repeating: 0xfe, count: 1) + [UInt8](repeating: 0xff, count: 7)
            #expect(throws: SystemError("write", code: ETIMEDOUT)) { try Files.send(greatest, to: counter, timeout: .zero) }
        }
    }

    @Test("files: directories are made with those above them, listed in order, and removed with all that is in them, links not followed")
    func directories() throws {
        try inDirectory { directory in
            try Files.makeDirectory("\(directory)/a/b/c")
            try Files.makeDirectory("\(directory)/a/b/c")
            try Files.write([1], to: "\(directory)/kept")
            try #require(symlink("\(directory)/kept", "\(directory)/a/b/link") == 0)
            try #require(symlink(directory, "\(directory)/a/loop") == 0)
            #expect(try Files.list("\(directory)/a") == ["b", "loop"])
            #expect(Files.isDirectory("\(directory)/a/loop"))
            #expect(try Files.linkTarget("\(directory)/a/b/link") == "\(directory)/kept")
            try #require(symlink("b/new", "\(directory)/a/later") == 0)
            try Files.makeDirectory("\(directory)/a/later")
            #expect(Files.isDirectory("\(directory)/a/b/new"))
            try #require(symlink("circle", "\(directory)/a/circle") == 0)
            #expect(throws: SystemError.self) { try Files.makeDirectory("\(directory)/a/circle") }
            try Files.remove("\(directory)/a")
            try Files.remove("\(directory)/a")
            #expect(try Files.list(directory) == ["kept"])
        }
    }

    @Test("files: an error says what was tried and why it failed")
    func errors() {
        #expect(throws: SystemError("open /nonexistent/a", code: ENOENT)) { try Files.read("/nonexistent/a") }
        #expect(throws: SystemError("read /tmp", code: EISDIR)) { try Files.read("/tmp") }
        #expect(SystemError("open a", code: ENOENT).description == "open a: No such file or directory")
        #expect(!Files.exists("/nonexistent"))
    }

    @Test(
        "files: parents and names of paths",
        arguments: [("/a/b", "/a", "b"), ("/a", "/", "a"), ("a/b/", "a", "b"), ("a", ".", "a"), ("/", nil, "/")]
            as [(String, String?, String)])
    func names(path: String, parent: String?, name: String) {
        #expect(Files.parent(of: path) == parent)
        #expect(Files.name(of: path) == name)
    }

    @Test("environment: variables and the working directory are those of the process")
    func environment() throws {
        try #require(setenv("PATINA_TEST_VARIABLE", "a=b", 1) == 0)
        #expect(Environment.variables["PATINA_TEST_VARIABLE"] == "a=b")
        #expect(Files.isDirectory(Environment.workingDirectory))
        #expect(Files.exists(Environment.executable))
    }
}
