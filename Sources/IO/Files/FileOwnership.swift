import Glibc

/// The owner, group and mode of a file, kept so that the file can be created again with them.
package struct FileOwnership: Hashable, Sendable {
    private let user: uid_t
    private let group: gid_t
    private let mode: mode_t

    /// Nil unless the path leads to a regular file.
    package init?(of path: String) {
        var status = stat()
        guard stat(path, &status) == 0, status.st_mode & S_IFMT == S_IFREG else { return nil }
        (user, group) = (status.st_uid, status.st_gid)
        // With an ACL the group bits are the ACL's mask, which may allow more than the group had.
        mode = Files.hasAccessList(path) ? Self.withoutGroup(status.st_mode & 0o777) : status.st_mode & 0o777
    }

    /// Applies the owner, group and mode to an open file, as far as this process is permitted to.
    func apply(to descriptor: CInt, of path: String) throws(SystemError) {
        let keepsGroup = fchown(descriptor, user, group) == 0 || fchown(descriptor, uid_t.max, group) == 0
        guard fchmod(descriptor, keepsGroup ? mode : Self.withoutGroup(mode)) == 0 else { throw SystemError("chmod \(path)") }
    }

    /// The mode for a file that has another group than before: that group gets only what all users have.
    static func withoutGroup(_ mode: mode_t) -> mode_t { mode & (~0o070 | (mode & 0o007) << 3) }
}
