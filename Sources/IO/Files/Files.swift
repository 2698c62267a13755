import Glibc

/// Whole files and directories, for what is read and written once: configuration, certificates, reports. Every call blocks.
public enum Files {
    // MARK: Reading

    /// The content of a file, or of a pipe to its end.
    ///
    /// - Parameter limit: bytes; a longer file is refused with EFBIG, and the error names the limit.
    public static func read(_ path: String, limit: Int = 1 << 30) throws(SystemError) -> [UInt8] {
        let descriptor = open(path, O_RDONLY | O_CLOEXEC)
        guard descriptor >= 0 else { throw SystemError("open \(path)") }
        defer { close(descriptor) }
        var status = stat()
        guard fstat(descriptor, &status) == 0 else { throw SystemError("read \(path)") }
        guard status.st_mode & S_IFMT != S_IFDIR else { throw SystemError("read \(path)", code: EISDIR) }
        var result: [UInt8] = []
        // One more than the file has, so that its end is seen without another round.
        var room = min(max(4_096, Int(status.st_size) + 1), limit + 1)
        while true {
            var count = 0
            result += [UInt8](unsafeUninitializedCapacity: room) { buffer, initialized in
                count = Glibc.read(descriptor, buffer.baseAddress, room)
                initialized = max(0, count)
            }
            if count == 0 { return result }
            guard count > 0 || errno == EINTR else { throw SystemError("read \(path)") }
            guard result.count <= limit else { throw SystemError("read \(path)", exceeding: limit) }
            room = min(max(4_096, room - max(0, count)), 1 << 20)
        }
    }

    /// The content of a file as text; what is not UTF-8 is replaced by U+FFFD.
    public static func text(_ path: String) throws(SystemError) -> String { String(decoding: try read(path), as: UTF8.self) }

    /// True when there is something under this name, or what a link of this name leads to.
    public static func exists(_ path: String) -> Bool { access(path, F_OK) == 0 }

    /// True for a directory, and for a link to one.
    public static func isDirectory(_ path: String) -> Bool {
        var status = stat()
        return stat(path, &status) == 0 && status.st_mode & S_IFMT == S_IFDIR
    }

    /// Bytes that are left for anybody on the disk of a path; nil when nobody knows.
    public static func freeBytes(at path: String) -> UInt64? {
        var status = statvfs()
        guard statvfs(path, &status) == 0 else { return nil }
        return UInt64(status.f_bavail) * UInt64(status.f_frsize)
    }

    /// The names in a directory, in the order of their bytes, without `.` and `..`.
    public static func list(_ directory: String) throws(SystemError) -> [String] {
        guard let stream = opendir(directory) else { throw SystemError("list \(directory)") }
        defer { closedir(stream) }
        var names: [String] = []
        while let entry = readdir(stream) {
            let name = withUnsafePointer(to: &entry.pointee.d_name) { pointer in
                pointer.withMemoryRebound(to: CChar.self, capacity: 256) { String(cString: $0) }
            }
            if name != ".", name != ".." { names.append(name) }
        }
        return names.sorted { $0.utf8.lexicographicallyPrecedes($1.utf8) }
    }

    /// What a symbolic link says.
    public static func linkTarget(_ path: String) throws(SystemError) -> String {
        var buffer = [CChar](repeating: 0, count: Int(PATH_MAX))
        let count = readlink(path, &buffer, buffer.count)
        guard count >= 0 else { throw SystemError("readlink \(path)") }
        return String(decoding: buffer[..<count].map { UInt8(bitPattern: $0) }, as: UTF8.self)
    }

    // MARK: Writing

    /// Writes a file, in place of what it had.
    ///
    /// - Parameter mode: of a file that did not exist, less what the process's mask takes away.
    public static func write(_ bytes: [UInt8], to path: String, mode: mode_t = 0o644) throws(SystemError) {
        try write(bytes, to: path, flags: O_TRUNC, mode: mode, synced: false)
    }

    /// Writes behind what a file has, or makes one for nobody else, and returns once the disk has it.
    public static func append(_ bytes: [UInt8], to path: String) throws(SystemError) {
        try write(bytes, to: path, flags: O_APPEND, mode: 0o600, synced: true)
    }

    static func write(_ bytes: [UInt8], to path: String, flags: CInt, mode: mode_t, synced: Bool) throws(SystemError) {
        let descriptor = open(path, O_WRONLY | O_CREAT | O_CLOEXEC | flags, mode)
        guard descriptor >= 0 else { throw SystemError("open \(path)") }
        defer { close(descriptor) }
        try write(bytes, to: descriptor, of: path)
        if synced, fsync(descriptor) != 0 { throw SystemError("write \(path)") }
    }

    static func write(_ bytes: [UInt8], to descriptor: CInt, of path: String) throws(SystemError) {
        var written = 0
        while written < bytes.count {
            let count = bytes.withUnsafeBytes { Glibc.write(descriptor, $0.baseAddress.map { $0 + written }, $0.count - written) }
            guard count >= 0 || errno == EINTR else { throw SystemError("write \(path)") }
            written += max(0, count)
        }
    }

    /// Makes a directory and those above it, also where a link leads to it. Does nothing when it is there.
    public static func makeDirectory(_ path: String, mode: mode_t = 0o755) throws(SystemError) {
        if path.isEmpty || mkdir(path, mode) == 0 { return }
        let code = errno
        if code == EEXIST {
            var status = stat()
            let isThere = stat(path, &status) == 0
            if isThere, status.st_mode & S_IFMT == S_IFDIR { return }
            // Links in a circle have another error.
            guard !isThere, errno == ENOENT, let target = try? linkTarget(path) else { throw SystemError("mkdir \(path)", code: code) }
            return try makeDirectory(target.hasPrefix("/") ? target : "\(parent(of: path) ?? "")/\(target)", mode: mode)
        }
        guard code == ENOENT, let parent = parent(of: path) else { throw SystemError("mkdir \(path)", code: code) }
        try makeDirectory(parent, mode: mode)
        guard mkdir(path, mode) == 0 || (errno == EEXIST && isDirectory(path)) else { throw SystemError("mkdir \(path)") }
    }

    /// A new directory for nobody else, among the system's temporary ones.
    public static func makeTemporaryDirectory(prefix: String) throws(SystemError) -> String {
        let base = getenv("TMPDIR").map { String(cString: $0) } ?? "/tmp"
        var template = Array("\(base)/\(prefix)XXXXXX".utf8CString)
        guard mkdtemp(&template) != nil else { throw SystemError("mkdtemp in \(base)") }
        return template.withUnsafeBufferPointer { $0.baseAddress.map { String(cString: $0) } ?? base }
    }

    /// Removes a file, or a directory with all that is in it; links are not followed. Does nothing when there is none.
    public static func remove(_ path: String) throws(SystemError) {
        if unlink(path) == 0 || errno == ENOENT { return }
        var status = stat()
        guard lstat(path, &status) == 0, status.st_mode & S_IFMT == S_IFDIR else { throw SystemError("remove \(path)") }
        for name in try list(path) { try remove("\(path)/\(name)") }
        guard rmdir(path) == 0 || errno == ENOENT else { throw SystemError("remove \(path)") }
    }

    // MARK: Names

    /// The directory that a path is in: `.` for a name alone, nil for the root.
    public static func parent(of path: String) -> String? {
        var rest = path[...]
        while rest.last == "/", rest.count > 1 { rest.removeLast() }
        guard rest != "/" else { return nil }
        guard let slash = rest.lastIndex(of: "/") else { return "." }
        return slash == rest.startIndex ? "/" : String(rest[..<slash])
    }

    /// The last part of a path.
    public static func name(of path: String) -> String { path.split(separator: "/").last.map(String.init) ?? path }
}
