import Glibc
import PatinaIO

/// The process that has a database for itself, as an agent has from the beginning of its start on. It tells why none answers.
package struct DatabaseHolder: Sendable {
    package let process: pid_t
    /// By a signal or a debugger.
    package let isStopped: Bool

    /// Nil when there is none, or the system does not show it, as of other containers.
    ///
    /// The lock is not tried: an agent that came for it in that moment would not start.
    package init?(database: String) {
        var facts = stat()
        guard stat(database + ".lock", &facts) == 0, let locks = try? Files.text("/proc/locks") else { return nil }
        // As in "5: FLOCK ADVISORY WRITE 4711 08:01:131 0 EOF". Some file systems tell another device here than to stat.
        let file = ":\(facts.st_ino)"
        let holders = locks.split(separator: "\n").compactMap { (line: Substring) -> pid_t? in
            let fields: [Substring] = line.split(separator: " ")
            guard fields.count > 5, fields[1] == "FLOCK", fields[5].hasSuffix(file) else { return nil }
            return pid_t(fields[4])
        }
        guard let process = holders.first(where: { $0 > 0 }) else { return nil }
        self.process = process
        // The state stands behind the name, which is in parentheses.
        let state = (try? Files.text("/proc/\(process)/stat"))?.split(separator: ")").last?.dropFirst().first
        isStopped = state == "T" || state == "t"
    }
}
