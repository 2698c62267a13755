import Glibc
import PatinaIO
import PatinaTrust

/// A Unix user account on this host, for file ownership and the service unit.
struct Account: Hashable {
    let name: String
    let user: uid_t
    let group: gid_t

    /// How long `useradd` may take.
    private static let timeout = Duration.seconds(60)

    /// The current user, who may have no name in a container.
    static var current: Account { Account(getpwuid(geteuid())) ?? Account(name: "\(geteuid())", user: geteuid(), group: getegid()) }

    static func named(_ name: String) -> Account? { Account(getpwnam(name)) }

    static func owner(of path: String) -> Account? {
        var status = stat()
        guard stat(path, &status) == 0 else { return nil }
        return Account(getpwuid(status.st_uid)) ?? Account(name: "\(status.st_uid)", user: status.st_uid, group: status.st_gid)
    }

    /// Creates a system user with a group of the same name.
    static func make(_ name: String, home: String) throws(SetupError) -> Account {
        // The comment lets a later purge of the package remove the user.
        let arguments = [
            "--system", "--user-group", "--no-create-home", "--home-dir", home, "--shell", "/usr/sbin/nologin", "--comment", "Patina agent",
            "--", name,
        ]
        // After `su`, the sbin directories may not be in PATH.
        let program = ["/usr/sbin/useradd", "/sbin/useradd"].first(where: Files.exists) ?? "useradd"
        if let process = try? spawnProcess(program, arguments, environment: Environment.variables, output: STDERR_FILENO) {
            _ = waitForProcess(process, atMost: timeout)
        }
        guard let made = named(name) else {
            throw SetupError("useradd failed to create the user \(name): create it manually, or choose another with --user")
        }
        return made
    }

    /// The first component of an absolute path for which this user lacks execute permission.
    func obstacle(to path: String) -> String? {
        guard user != 0 else { return nil }
        if let parent = Files.parent(of: path), let above = obstacle(to: parent) { return above }
        var status = stat()
        guard stat(path, &status) == 0 else { return nil }
        let bit = status.st_uid == user ? S_IXUSR : status.st_gid == group ? S_IXGRP : S_IXOTH
        return status.st_mode & bit == 0 ? path : nil
    }
}

extension Account {
    private init?(_ entry: UnsafeMutablePointer<passwd>?) {
        guard let entry = entry?.pointee, let name = entry.pw_name else { return nil }
        self.init(name: String(cString: name), user: entry.pw_uid, group: entry.pw_gid)
    }
}
