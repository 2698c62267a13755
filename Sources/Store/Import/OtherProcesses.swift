import Glibc

/// Finds other processes that have a database open, by the shared lock that SQLite holds on an open WAL-mode database.
enum OtherProcesses {
    /// The ID of one such process; 0 if it is in another PID namespace.
    static func first(of descriptor: CInt) -> pid_t? {
        // SHARED_FIRST and SHARED_SIZE of SQLite's file format.
        var lock = flock(l_type: Int16(F_WRLCK), l_whence: Int16(SEEK_SET), l_start: 0x4000_0002, l_len: 510, l_pid: 0)
        return fcntl(descriptor, F_GETLK, &lock) == 0 && lock.l_type != Int16(F_UNLCK) ? lock.l_pid : nil
    }

    /// A process that is Corrosion or has loaded cr-sqlite. The libraries of another user's process are not visible.
    static func corrosion(of descriptor: CInt) -> pid_t? {
        guard let first = first(of: descriptor) else { return nil }
        var (facts, users) = (stat(), [first])
        if fstat(descriptor, &facts) == 0 {
            // As in "1: POSIX ADVISORY READ 4711 08:01:131 1073741826 1073742335".
            for line in lines(of: "/proc/locks") {
                let fields = line.split(separator: " ")
                guard fields.count > 6, fields[6] == "1073741826", let process = pid_t(fields[4]) else { continue }
                if fields[5].hasSuffix(":\(facts.st_ino)") { users.append(process) }
            }
        }
        return users.first { process in
            guard process > 0, process != getpid() else { return false }
            if lines(of: "/proc/\(process)/comm") == ["corrosion\n"] { return true }
            return lines(of: "/proc/\(process)/maps").contains { strstr($0, "/crsqlite.so") != nil }
        }
    }

    /// The lines of a file, with their newlines; empty if it cannot be read.
    private static func lines(of path: String) -> [String] {
        guard let file = fopen(path, "re") else { return [] }
        defer { fclose(file) }
        var line: UnsafeMutablePointer<CChar>?
        defer { free(line) }
        var capacity = 0
        var lines: [String] = []
        while getline(&line, &capacity, file) > 0, let text = line { lines.append(String(cString: text)) }
        return lines
    }
}
