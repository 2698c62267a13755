import CLinux
import Glibc

/// Atomic replacement of files that other processes may be reading.
extension Files {
    /// Like `write`, but atomic: a reader, even after a power loss, sees all of the old content or all of the new. Only files and links are
    /// replaced; a device, a pipe or a socket fails with ENOTSUP.
    public static func replace(_ path: String, with bytes: [UInt8], mode: mode_t = 0o644) throws(SystemError) {
        try replace(path, with: bytes, mode: mode) { (_: CInt) throws(SystemError) in }
    }

    /// Replaces a file's content and preserves its mode, owner, ACLs and extended attributes, as far as this process may set them. Symbolic
    /// links are followed and stay links. A missing file is created with mode 0644.
    ///
    /// The replacement is atomic, as with `replace`, unless the file is a mount point, its directory is not writable, or this process
    /// cannot give the new file to the old owner so that a reader would lose access. In those cases the file is written in place, and a
    /// concurrent reader may see partial content.
    public static func renew(_ path: String, with bytes: [UInt8]) throws(SystemError) { try renew(path, with: bytes, previous: nil) }

    /// As `renew`, but a missing file gets the owner and mode that it had before.
    package static func renew(_ path: String, with bytes: [UInt8], previous: FileOwnership?) throws(SystemError) {
        let path = try target(of: path)
        if let old = try existing(path) { return try rewrite(path, old, with: bytes, mayChangeOwner: true) }
        try replace(path, with: bytes, mode: previous == nil ? 0o644 : 0o600) { (new: CInt) throws(SystemError) in
            try previous?.apply(to: new, of: path)
        }
    }

    /// As `renew`, for keys and tokens. It fails if the file's readers would lose access, and the change is on the disk when it returns.
    ///
    /// - Parameter newMode: for a missing file.
    package static func renewSecret(_ path: String, with bytes: [UInt8], newMode: mode_t = 0o600) throws(SystemError) {
        let path = try target(of: path)
        if let old = try existing(path) {
            try rewrite(path, old, with: bytes, mayChangeOwner: false)
        } else {
            try replace(path, with: bytes, mode: newMode)
        }
        syncDirectory(of: path)
    }

    /// Atomically makes `path` a hard link to `other`.
    package static func relink(_ path: String, to other: String) throws(SystemError) {
        let temporary = temporaryName(beside: path)
        guard link(other, temporary) == 0 else { throw SystemError("link \(other)") }
        // A rename between two links to one file removes neither.
        defer { unlink(temporary) }
        guard rename(temporary, path) == 0 else { throw SystemError("rename to \(path)") }
        syncDirectory(of: path)
    }

    /// The file that a path leads to through symbolic links. It may not exist yet.
    ///
    /// - Throws: ENOTSUP for anything but a regular file.
    package static func target(of path: String) throws(SystemError) -> String {
        guard case .file(let target) = try FileDestination(path) else { throw SystemError("replace \(path)", code: ENOTSUP) }
        return target
    }

    /// Nil only if the file is known to be missing.
    private static func existing(_ path: String) throws(SystemError) -> stat? {
        var status = stat()
        guard lstat(path, &status) == 0 else {
            guard errno == ENOENT else { throw SystemError("open \(path)") }
            return nil
        }
        guard status.st_mode & S_IFMT == S_IFREG else { throw SystemError("replace \(path)", code: ENOTSUP) }
        return status
    }

    /// Errors are ignored: the rename has happened, and not every directory can be opened or synced.
    private static func syncDirectory(of path: String) {
        let directory = open(parent(of: path) ?? "/", O_RDONLY | O_DIRECTORY | O_CLOEXEC)
        guard directory >= 0 else { return }
        fsync(directory)
        close(directory)
    }

    /// Hidden, because some programs read every file of a directory. Random, because several processes may write the same file at once.
    private static func temporaryName(beside path: String) -> String {
        "\(parent(of: path) ?? "/")/.\(String(UInt64.random(in: 0...UInt64.max), radix: 36)).new"
    }

    private static func rewrite(_ path: String, _ old: stat, with bytes: [UInt8], mayChangeOwner: Bool) throws(SystemError) {
        do throws(SystemError) {
            return try replace(path, with: bytes, mode: 0o600) { (new: CInt) throws(SystemError) in
                guard try copyAttributes(of: path, old, to: new) else { throw SystemError("chown \(path)", code: EPERM) }
            }
        } catch {
            guard [EBUSY, EACCES, EPERM, EROFS, EXDEV].contains(error.code) else { throw error }
        }
        do throws(SystemError) {
            try overwrite(path, with: bytes)
        } catch {
            guard mayChangeOwner, error.code == EACCES || error.code == EPERM else { throw error }
            // This process may replace the file but not write to it, so the owner has to change.
            try replace(path, with: bytes, mode: 0o600) { (new: CInt) throws(SystemError) in _ = try copyAttributes(of: path, old, to: new)
            }
        }
    }

    /// Creates an empty file with mode 0600, unless a regular file exists. A symbolic link at the path is removed, never followed.
    public static func mark(_ path: String) throws(SystemError) {
        var status = stat()
        if lstat(path, &status) == 0 {
            if status.st_mode & S_IFMT == S_IFREG { return }
            guard unlink(path) == 0 || errno == ENOENT else { throw SystemError("unlink \(path)") }
        }
        try write([], to: path, flags: O_EXCL, mode: 0o600, synced: false)
    }

    /// Whether this process may create files in a directory.
    public static func isWritableDirectory(_ directory: String) -> Bool {
        // 0x200 is AT_EACCESS: check with the effective IDs, as `open` does.
        faccessat(AT_FDCWD, directory, W_OK | X_OK, 0x200) == 0
    }

    /// - Parameter prepare: is called with the complete new file before the rename. It gets a descriptor, because another user who may
    ///   write to the directory could replace the temporary name with a link.
    private static func replace(
        _ path: String, with bytes: [UInt8], mode: mode_t, prepare: (CInt) throws(SystemError) -> Void
    ) throws(SystemError) {
        var status = stat()
        if lstat(path, &status) == 0, ![S_IFREG, S_IFLNK, S_IFDIR].contains(status.st_mode & S_IFMT) {
            throw SystemError("replace \(path)", code: ENOTSUP)
        }
        let temporary = temporaryName(beside: path)
        let descriptor = open(temporary, O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, mode)
        guard descriptor >= 0 else { throw SystemError("open \(temporary)") }
        defer { close(descriptor) }
        do throws(SystemError) {
            try write(bytes, to: descriptor, of: temporary)
            try prepare(descriptor)
            guard fsync(descriptor) == 0 else { throw SystemError("write \(temporary)") }
            guard rename(temporary, path) == 0 else { throw SystemError("rename to \(path)") }
        } catch {
            unlink(temporary)
            throw error
        }
    }

    private static func overwrite(_ path: String, with bytes: [UInt8]) throws(SystemError) {
        let old = try? read(path)
        let descriptor = open(path, O_WRONLY | O_CLOEXEC | O_NOFOLLOW | O_NONBLOCK)
        guard descriptor >= 0 else { throw SystemError("open \(path)") }
        defer { close(descriptor) }
        // Allocate the space first (1 is FALLOC_FL_KEEP_SIZE): a file that is cut off by a full disk would be worse than the old one.
        if fallocate(descriptor, 1, 0, off_t(bytes.count)) != 0, errno == ENOSPC || errno == EDQUOT { throw SystemError("write \(path)") }
        do throws(SystemError) {
            try fill(descriptor, with: bytes, of: path)
        } catch {
            // Not every file system supports `fallocate`. Restore the old content, whose space is already allocated.
            if let old, lseek(descriptor, 0, SEEK_SET) == 0 { try? fill(descriptor, with: old, of: path) }
            throw error
        }
    }

    private static func fill(_ descriptor: CInt, with bytes: [UInt8], of path: String) throws(SystemError) {
        try write(bytes, to: descriptor, of: path)
        guard ftruncate(descriptor, off_t(bytes.count)) == 0, fsync(descriptor) == 0 else { throw SystemError("write \(path)") }
    }

    // MARK: Attributes

    private static let accessList = "system.posix_acl_access"
    /// Attributes that describe the content and must not be copied: signatures and file capabilities.
    private static let attributesOfContent = ["security.ima", "security.evm", "security.capability"]
    /// The kernel's limit for one attribute, and for the list of names.
    private static let attributeBytes = 65_536

    /// - Returns: whether every user who may read the old file may read the new one.
    private static func copyAttributes(of old: String, _ status: stat, to new: CInt) throws(SystemError) -> Bool {
        // The order matters: changing the owner clears the setuid and setgid bits, and an ACL sets part of the mode.
        let keepsOwner = fchown(new, status.st_uid, status.st_gid) == 0
        let keepsGroup = keepsOwner || fchown(new, uid_t.max, status.st_gid) == 0
        let names = attributes(of: old)
        // The new file may have inherited an ACL from its directory.
        if !names.contains(accessList) { fremovexattr(new, accessList) }
        var keepsLists = true
        for name in names where !attributesOfContent.contains(name) {
            guard let value = attribute({ getxattr(old, name, $0, $1) }), value != attribute({ fgetxattr(new, name, $0, $1) }),
                fsetxattr(new, name, value, value.count, 0) != 0
            else { continue }
            if errno == ENOSPC || errno == EDQUOT { throw SystemError("setxattr \(name) of \(old)") }
            // System and security attributes control who may read the file.
            if !name.hasPrefix("user.") && !name.hasPrefix("trusted.") { keepsLists = false }
        }
        // The setuid and setgid bits must not carry over to another owner.
        let mode = (keepsGroup ? status.st_mode : FileOwnership.withoutGroup(status.st_mode)) & (keepsOwner ? 0o7777 : 0o1777)
        var present = stat()
        // Only if needed: on some file systems `chmod` removes the ACL.
        if fstat(new, &present) != 0 || present.st_mode & 0o7777 != mode {
            guard fchmod(new, mode) == 0 else { throw SystemError("chmod \(old)") }
        }
        let isForOwner = keepsOwner || status.st_uid == 0 || mode & S_IRUSR == 0
        let isForGroup = keepsGroup || status.st_mode & S_IRGRP == 0
        return keepsLists && (mode & S_IROTH != 0 || isForOwner && isForGroup)
    }

    static func hasAccessList(_ path: String) -> Bool { getxattr(path, accessList, nil, 0) > 0 }

    private static func attributes(of path: String) -> [String] {
        let names = attribute { listxattr(path, $0?.assumingMemoryBound(to: CChar.self), $1) } ?? []
        return names.split(separator: 0).map { String(decoding: $0, as: UTF8.self) }
    }

    private static func attribute(_ get: (UnsafeMutableRawPointer?, Int) -> Int) -> [UInt8]? {
        var count = 0
        let value = [UInt8](unsafeUninitializedCapacity: attributeBytes) { buffer, initialized in
            count = get(buffer.baseAddress, buffer.count)
            initialized = max(0, count)
        }
        return count < 0 ? nil : value
    }
}
