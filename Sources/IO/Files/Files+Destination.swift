import Glibc
import PatinaCore

/// What a path leads to, for who wants to write there. Links are followed, also to a file that is not there yet.
public enum FileDestination: Hashable, Sendable {
    /// A file, or the place for one.
    case file(String)
    /// A pipe, a terminal or another device that takes bytes as they come: it is written to, never read and never replaced.
    case stream(String)
    /// Standard output (1) or standard error (2) of this process, whatever that is.
    case output(CInt)
    /// What cannot be written as a file is: "a directory", "a socket", "a disk".
    case other(String)

    /// As many as Linux follows.
    private static let linksMaximum = 40

    /// - Throws: ELOOP when links lead in a circle, and what else keeps one from looking.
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
            // Links of /proc lead to what has no path.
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
    /// A path without links; nil when there is nothing.
    static func resolved(_ path: String) -> String? {
        guard let resolved = realpath(path, nil) else { return nil }
        defer { free(resolved) }
        return String(cString: resolved)
    }

    /// Writes to a pipe or a device.
    ///
    /// - Parameter patience: how long it may take nothing.
    /// - Throws: ENXIO when nobody reads a pipe, EPIPE when its reader ends, ETIMEDOUT when it reads no more.
    public static func send(_ bytes: [UInt8], toStream path: String, patience: Duration) throws(SystemError) {
        let deadline = Instant.now + patience
        while true {
            let descriptor = open(path, O_WRONLY | O_CLOEXEC | O_NONBLOCK | O_NOCTTY)
            if descriptor >= 0 {
                defer { close(descriptor) }
                return try send(bytes, to: descriptor, patience: patience)
            }
            let error = SystemError("open \(path)")
            guard error.code == ENXIO || error.code == EINTR, Instant.now < deadline else { throw error }
            // Nothing tells when a reader comes.
            poll(nil, 0, 10)
        }
    }

    /// The same for a descriptor, which may be one that waits.
    public static func send(_ bytes: [UInt8], to descriptor: CInt, patience: Duration) throws(SystemError) {
        var rest = bytes[...]
        var deadline = Instant.now + patience
        while !rest.isEmpty {
            var wanted = pollfd(fd: descriptor, events: Int16(POLLOUT), revents: 0)
            let count = poll(&wanted, 1, CInt(clamping: patience.milliseconds))
            guard count != 0 else { throw SystemError("write", code: ETIMEDOUT) }
            // A pipe that has room takes so many bytes at once, however it was opened.
            let written = count < 0 ? -1 : rest.prefix(Int(PIPE_BUF)).withUnsafeBytes { Glibc.write(descriptor, $0.baseAddress, $0.count) }
            guard written >= 0 || errno == EINTR || errno == EAGAIN else { throw SystemError("write") }
            if written > 0 {
                rest = rest.dropFirst(written)
                deadline = .now + patience
            } else {
                // Some devices say that they have room, and take nothing.
                guard Instant.now < deadline else { throw SystemError("write", code: ETIMEDOUT) }
                poll(nil, 0, 10)
            }
        }
    }
}
