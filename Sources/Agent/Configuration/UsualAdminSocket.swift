import Glibc
import PatinaIO

/// Where the admin socket is when the configuration names none. The usual place is root's, so the agent of another user listens beside its
/// database, and commands look there first.
struct UsualAdminSocket {
    var usual = AgentConfiguration.Admin.defaultSocketPath
    let database: String

    private var beside: String { database + "-admin.sock" }

    /// For commands, whoever runs them.
    var toAsk: String { isBesideOurs ? beside : usual }

    /// For the agent. What one that was killed has left beside the database is taken over, because commands would go there.
    var toListen: String { isBesideOurs || !Self.canMake(usual) ? beside : usual }

    /// In a directory such as `/tmp` anybody can put something there, to get the commands or to keep the agent from starting.
    private var isBesideOurs: Bool {
        var (found, data) = (stat(), stat())
        guard lstat(beside, &found) == 0, found.st_mode & S_IFMT != S_IFLNK else { return false }
        return found.st_uid == 0 || found.st_uid == geteuid() || (stat(database, &data) == 0 && found.st_uid == data.st_uid)
    }

    private static func canMake(_ path: String) -> Bool {
        guard let directory = Files.parent(of: path) else { return false }
        if access(directory, W_OK | X_OK) == 0 { return Files.isDirectory(directory) }
        return errno == ENOENT && directory != "." && canMake(directory)
    }
}
