import Glibc

/// Blocking helpers for whole files and directories, such as configuration, certificates and reports.
public enum Files {
    // MARK: Reading

    /// Reads a file, or a pipe until its end.
    ///
    /// - Parameter limit: the maximum size in bytes. A longer file fails with EFBIG, and the error names the limit.
    public static func read(_ path: String, limit: Int = 1 << 30) throws(SystemError) -> [UInt8] {
        let descriptor = open(path, O_RDONLY | O_CLOEXEC)
        guard descriptor >= 0 else { throw SystemError("open \(path)") }
        defer { close(descriptor) }
        var status = stat()
        guard fstat(descriptor, &status) == 0 else { throw SystemError("read \(path)") }
        guard status.st_mode & S_IFMT != S_IFDIR else { throw SystemError("read \(path)", code: EISDIR) }
        var result: [UInt8] = []
        // One byte more than the file's size, so that the end is detected without growing the buffer.
        var capacity = min(max(4_096, Int(status.st_size) + 1), limit + 1)
        while true {
            var count = 0
            result += [UInt8](unsafeUninitializedCapacity: capacity) { buffer, initialized in
                count = Glibc.read(descriptor, buffer.baseAddress, capacity)
                initialized = max(0, count)
            }
            if count == 0 { return result }
            guard count > 0 || errno == EINTR else { throw SystemError("read \(path)") }
            guard result.count <= limit else { throw SystemError("read \(path)", exceeding: limit) }
            capacity = min(max(4_096, capacity - max(0, count)), 1 << 20)
        }
    }

    /// Reads a file as text. Invalid UTF-8 is replaced by U+FFFD.
    public static func text(_ path: String) throws(SystemError) -> String { String(decoding: try read(path), as: UTF8.self) }

    /// Whether the path exists. Symbolic links are followed.
    public static func exists(_ path: String) -> Bool { access(path, F_OK) == 0 }

    /// True for a directory, and for a link to one.
    public static func isDirectory(_ path: String) -> Bool {
        var status = stat()
        return stat(path, &status) == 0 && status.st_mode & S_IFMT == S_IFDIR
    }

    /// The bytes available to unprivileged users on the path's file system; nil if unknown.
    public static func freeBytes(at path: String) -> UInt64? {
        var status = statvfs()
        guard statvfs(path, &status) == 0 else { return nil }
        return UInt64(status.f_bavail) * UInt64(status.f_frsize)
    }

    /// The names in a directory, sorted bytewise, without `.` and `..`.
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

    /// The target of a symbolic link.
    public static func linkTarget(_ path: String) throws(SystemError) -> String {
        var buffer = [CChar](repeating: 0, count: Int(PATH_MAX))
        let count = readlink(path, &buffer, buffer.count)
        guard count >= 0 else { throw SystemError("readlink \(path)") }
        return String(decoding: buffer[..<count].map { UInt8(bitPattern: $0) }, as: UTF8.self)
    }

    // MARK: Writing

    /// Writes a file, truncating any existing content.
    ///
    /// - Parameter mode: for a new file, before the umask is applied.
    public static func write(_ bytes: [UInt8], to path: String, mode: mode_t = 0o644) throws(SystemError) {
        try write(bytes, to: path, flags: O_TRUNC, mode: mode, synced: false)
    }

    /// Appends to a file and syncs it. A new file gets mode 0600.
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

    /// Creates a directory and its parents, following a dangling symbolic link. Does nothing if the directory exists.
    public static func makeDirectory(_ path: String, mode: mode_t = 0o755) throws(SystemError) {
        if path.isEmpty || mkdir(path, mode) == 0 { return }
        let code = errno
        if code == EEXIST {
            var status = stat()
            let isThere = stat(path, &status) == 0
            if isThere, status.st_mode & S_IFMT == S_IFDIR { return }
            // A cycle of links fails with ELOOP, so this recursion ends.
            guard !isThere, errno == ENOENT, let target = try? linkTarget(path) else { throw SystemError("mkdir \(path)", code: code) }
            return try makeDirectory(target.hasPrefix("/") ? target : "\(parent(of: path) ?? "")/\(target)", mode: mode)
        }
        guard code == ENOENT, let parent = parent(of: path) else { throw SystemError("mkdir \(path)", code: code) }
        try makeDirectory(parent, mode: mode)
        guard mkdir(path, mode) == 0 || (errno == EEXIST && isDirectory(path)) else { throw SystemError("mkdir \(path)") }
    }

    /// Creates a private directory in the system's temporary directory.
    public static func makeTemporaryDirectory(prefix: String) throws(SystemError) -> String {
        let base = getenv("TMPDIR").map { String(cString: $0) } ?? "/tmp"
        var template = Array("\(base)/\(prefix)XXXXXX".utf8CString)
        guard mkdtemp(&template) != nil else { throw SystemError("mkdtemp in \(base)") }
        return template.withUnsafeBufferPointer { $0.baseAddress.map { String(cString: $0) } ?? base }
    }

    /// Removes a file, or a directory recursively, without following links. Does nothing if the path does not exist.
    public static func remove(_ path: String) throws(SystemError) {
        if unlink(path) == 0 || errno == ENOENT { return }
        var status = stat()
        guard lstat(path, &status) == 0, status.st_mode & S_IFMT == S_IFDIR else { throw SystemError("remove \(path)") }
        for name in try list(path) { try remove("\(path)/\(name)") }
        guard rmdir(path) == 0 || errno == ENOENT else { throw SystemError("remove \(path)") }
    }

    // MARK: Names

    /// The parent directory of a path: `.` for a bare name, nil for the root.
    public static func parent(of path: String) -> String? {
        var rest = path[...]
        while rest.last == "/", rest.count > 1 { rest.removeLast() }
        guard rest != "/" else { return nil }
        guard let slash = rest.lastIndex(of: "/") else { return "." }
        return slash == rest.startIndex ? "/" : String(rest[..<slash])
    }

    /// The last component of a path.
    public static func name(of path: String) -> String { path.split(separator: "/").last.map(String.init) ?? path }
}
