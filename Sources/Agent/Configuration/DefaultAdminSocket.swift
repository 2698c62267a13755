import Glibc
import PatinaIO

/// Locates the admin socket when the configuration names none. Only root can create the default path, so other users' agents listen next to
/// their database, and commands look there first.
struct DefaultAdminSocket {
    var usual = AgentConfiguration.Admin.defaultSocketPath
    let database: String

    private var beside: String { database + "-admin.sock" }

    /// The path that commands connect to, for any user.
    var toAsk: String { isBesideOurs ? beside : usual }

    /// The path that the agent listens on. A stale socket next to the database is reused, because commands would connect to it.
    var toListen: String { isBesideOurs || !Self.canMake(usual) ? beside : usual }

    /// Checks the owner: in a directory such as `/tmp`, any user could create the file to intercept commands or block startup.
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
