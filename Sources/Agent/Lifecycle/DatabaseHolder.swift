import Glibc
import PatinaIO

/// The process that holds a database's lock, as an agent does from the moment it starts. Commands use it to explain why an agent does not
/// respond.
package struct DatabaseHolder: Sendable {
    package let process: pid_t
    /// Stopped by a signal or a debugger.
    package let isStopped: Bool

    /// Returns nil if there is no holder or it is not visible, as in another container.
    ///
    /// This does not try to take the lock, because that could make a starting agent fail.
    package init?(database: String) {
        var facts = stat()
        guard stat(database + ".lock", &facts) == 0, let locks = try? Files.text("/proc/locks") else { return nil }
        // Lines look like "5: FLOCK ADVISORY WRITE 4711 08:01:131 0 EOF". Only the inode is compared, because some file systems report a
        // different device here than to stat.
        let file = ":\(facts.st_ino)"
        let holders = locks.split(separator: "\n").compactMap { (line: Substring) -> pid_t? in
            let fields: [Substring] = line.split(separator: " ")
            guard fields.count > 5, fields[1] == "FLOCK", fields[5].hasSuffix(file) else { return nil }
            return pid_t(fields[4])
        }
        guard let process = holders.first(where: { $0 > 0 }) else { return nil }
        self.process = process
        // The state follows the process name, which is in parentheses.
        let state = (try? Files.text("/proc/\(process)/stat"))?.split(separator: ")").last?.dropFirst().first
        isStopped = state == "T" || state == "t"
    }
}
