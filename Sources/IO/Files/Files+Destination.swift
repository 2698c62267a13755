import Glibc
import PatinaCore

/// Classifies the target of a path that is about to be written. Symbolic links are followed, even to a file that does not exist yet.
public enum FileDestination: Hashable, Sendable {
    /// A regular file, which may not exist yet.
    case file(String)
    /// A pipe, a terminal or another character device. It is only written to, never read or replaced.
    case stream(String)
    /// Standard output (1) or standard error (2) of this process.
    case output(CInt)
    /// Something that cannot be written like a file: "a directory", "a socket", "a disk".
    case other(String)

    /// The limit that Linux uses.
    private static let linksMaximum = 40

    /// - Throws: ELOOP for a cycle of links, or the error of `stat`.
    public init(_ path: String) throws(SystemError) {
        var path = path
        if path.hasSuffix("/") {
            self = .other("a directory")
            return
        }
        let descriptors = Files.resolved("/proc/self/fd")
        for _ in 0...Self.linksMaximum {
            let parent = Files.parent(of: path).flatMap(Files.resolved)
            if let parent {
                path = (parent == "/" ? "" : parent) + "/" + Files.name(of: path)
                if parent == descriptors, let output = [STDOUT_FILENO, STDERR_FILENO].first(where: { path == "\(parent)/\($0)" }) {
                    self = .output(output)
                    return
                }
            }
            var status = stat()
            let isThere = stat(path, &status) == 0
            guard isThere || errno == ENOENT else { throw SystemError("open \(path)") }
            let target = (try? Files.linkTarget(path)).map { $0.hasPrefix("/") ? $0 : "\(parent ?? ".")/\($0)" }
            // A link in /proc may point to something that has no path.
            guard let target, !isThere || Files.exists(target) else {
                self = isThere ? FileDestination(path, status.st_mode & S_IFMT) : .file(path)
                return
            }
            path = target
        }
        throw SystemError("open \(path)", code: ELOOP)
    }

    private init(_ path: String, _ kind: mode_t) {
        switch kind {
        case S_IFREG: self = .file(path)
        case S_IFDIR: self = .other("a directory")
        case S_IFSOCK: self = .other("a socket")
        case S_IFBLK: self = .other("a disk")
        default: self = .stream(path)
        }
    }
}

extension Files {
    /// The path with all links resolved; nil if it does not exist.
    static func resolved(_ path: String) -> String? {
        guard let resolved = realpath(path, nil) else { return nil }
        defer { free(resolved) }
        return String(cString: resolved)
    }

    /// Writes to a pipe or a device.
    ///
    /// - Parameter timeout: how long the write may make no progress.
    /// - Throws: ENXIO if a pipe has no reader, EPIPE if its reader exits, ETIMEDOUT if the reader stops reading.
    public static func send(_ bytes: [UInt8], toStream path: String, timeout: Duration) throws(SystemError) {
        let deadline = Instant.now + timeout
        while true {
            let descriptor = open(path, O_WRONLY | O_CLOEXEC | O_NONBLOCK | O_NOCTTY)
            if descriptor >= 0 {
                defer { close(descriptor) }
                return try send(bytes, to: descriptor, timeout: timeout)
            }
            let error = SystemError("open \(path)")
            guard error.code == ENXIO || error.code == EINTR, Instant.now < deadline else { throw error }
            // There is no event for a reader opening the pipe, so poll.
            poll(nil, 0, 10)
        }
    }

    /// The same for a descriptor, which may be in blocking mode.
    public static func send(_ bytes: [UInt8], to descriptor: CInt, timeout: Duration) throws(SystemError) {
        var rest = bytes[...]
        var deadline = Instant.now + timeout
        while !rest.isEmpty {
            var wanted = pollfd(fd: descriptor, events: Int16(POLLOUT), revents: 0)
            let count = poll(&wanted, 1, CInt(clamping: timeout.milliseconds))
            guard count != 0 else { throw SystemError("write", code: ETIMEDOUT) }
            // A writable pipe accepts this many bytes without blocking, whatever its mode.
            let written = count < 0 ? -1 : rest.prefix(Int(PIPE_BUF)).withUnsafeBytes { Glibc.write(descriptor, $0.baseAddress, $0.count) }
            guard written >= 0 || errno == EINTR || errno == EAGAIN else { throw SystemError("write") }
            if written > 0 {
                rest = rest.dropFirst(written)
                deadline = .now + timeout
            } else {
                // Some devices report that they are writable and accept nothing.
                guard Instant.now < deadline else { throw SystemError("write", code: ETIMEDOUT) }
                poll(nil, 0, 10)
            }
        }
    }
}
