import Glibc
import PatinaIO

/// Where the admin socket is when the configuration names none. The usual place is root's, so the agent of another user listens beside its
/// database, and commands look there first.
struct UsualAdminSocket {
    var usual = AgentConfiguration.Admin.defaultSocketPath
    let database: String

    private var beside: String { database + "-admin.sock" }

    /// For commands, whoever runs them.
    var toAsk: String { Files.exists(beside) ? beside : usual }

    /// For the agent. What one that was killed has left beside the database is taken over, because commands would go there.
    var toListen: String { Files.exists(beside) || !Self.canMake(usual) ? beside : usual }

    private static func canMake(_ path: String) -> Bool {
        guard let directory = Files.parent(of: path) else { return false }
        if access(directory, W_OK | X_OK) == 0 { return Files.isDirectory(directory) }
        return errno == ENOENT && directory != "." && canMake(directory)
    }
}
