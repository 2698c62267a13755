import CLinux
import Glibc

/// Files that others read while they get other content.
extension Files {
    /// As `write`, but a file of this name is replaced at once: whoever reads it, or finds it after a power loss, has all of the old
    /// content or all of the new. Only files and links are replaced: for a device, a pipe or a socket the error is ENOTSUP.
    public static func replace(_ path: String, with bytes: [UInt8], mode: mode_t = 0o644) throws(SystemError) {
        try replace(path, with: bytes, mode: mode) { (_: CInt) throws(SystemError) in }
    }

    /// Gives a file other content, and leaves it its mode, its owner, its access lists and its other attributes, as far as this process
    /// may set them. Symbolic links are followed and stay links. A missing file is created with the mode 0644.
    ///
    /// It is replaced at once, as by `replace`. Only where that is impossible, because the file is a mount of its own or its directory
    /// takes no new ones, or where somebody who reads it could not read the new one, because this process may not give it to its owner, it
    /// is written in place: whoever reads it meanwhile may see a part.
    public static func renew(_ path: String, with bytes: [UInt8]) throws(SystemError) { try renew(path, with: bytes, former: nil) }

    /// As `renew`, but a missing file gets the owner and mode that it had before.
    package static func renew(_ path: String, with bytes: [UInt8], former: FileOwnership?) throws(SystemError) {
        let path = try target(of: path)
        if let old = try existing(path) { return try rewrite(path, old, with: bytes, mayChangeOwner: true) }
        try replace(path, with: bytes, mode: former == nil ? 0o644 : 0o600) { (new: CInt) throws(SystemError) in
            try former?.apply(to: new, of: path)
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

    /// Hidden, because programs read all files of a directory, and random, because several may write the same file at a time.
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
            // Who may replace it and not write to it can do no better.
            try replace(path, with: bytes, mode: 0o600) { (new: CInt) throws(SystemError) in _ = try copyAttributes(of: path, old, to: new)
            }
        }
    }

    /// Makes an empty file for nobody else, or leaves the one that is there. A link in its place is taken away, never followed.
    public static func mark(_ path: String) throws(SystemError) {
        var status = stat()
        if lstat(path, &status) == 0 {
            if status.st_mode & S_IFMT == S_IFREG { return }
            guard unlink(path) == 0 || errno == ENOENT else { throw SystemError("unlink \(path)") }
        }
        try write([], to: path, flags: O_EXCL, mode: 0o600, synced: false)
    }

    /// Whether this process may make files in a directory.
    public static func takesNewFiles(_ directory: String) -> Bool {
        // 0x200 is AT_EACCESS: by the rights that count when a file is opened.
        faccessat(AT_FDCWD, directory, W_OK | X_OK, 0x200) == 0
    }

    /// - Parameter prepare: gets the new file, whole and not yet in its place. By its descriptor, because who else may write in the
    ///   directory could put a link in the place of its name.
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
        // Room first, without changing the length (1): a file that ends where the disk does would be worse than the old one.
        if fallocate(descriptor, 1, 0, off_t(bytes.count)) != 0, errno == ENOSPC || errno == EDQUOT { throw SystemError("write \(path)") }
        do throws(SystemError) {
            try fill(descriptor, with: bytes, of: path)
        } catch {
            // Not every disk can say before whether there is room. What was there has its own.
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
    /// What says something of the content, and not of the file: signatures, and the rights of a program.
    private static let attributesOfContent = ["security.ima", "security.evm", "security.capability"]
    /// The system's own bound for one attribute, and for the names of all.
    private static let attributeBytes = 65_536

    /// - Returns: whether all who may read the old file may read the new one.
    private static func copyAttributes(of old: String, _ status: stat, to new: CInt) throws(SystemError) -> Bool {
        // In this order: a change of the owner takes special bits of the mode away, and access lists have a part of the mode.
        let keepsOwner = fchown(new, status.st_uid, status.st_gid) == 0
        let keepsGroup = keepsOwner || fchown(new, uid_t.max, status.st_gid) == 0
        let names = attributes(of: old)
        // The directory may have given it one.
        if !names.contains(accessList) { fremovexattr(new, accessList) }
        var keepsLists = true
        for name in names where !attributesOfContent.contains(name) {
            guard let value = attribute({ getxattr(old, name, $0, $1) }), value != attribute({ fgetxattr(new, name, $0, $1) }),
                fsetxattr(new, name, value, value.count, 0) != 0
            else { continue }
            if errno == ENOSPC || errno == EDQUOT { throw SystemError("setxattr \(name) of \(old)") }
            // Those of the system and of its security modules say who may read.
            if !name.hasPrefix("user.") && !name.hasPrefix("trusted.") { keepsLists = false }
        }
        // A program that runs with its owner's rights is none of another owner.
        let mode = (keepsGroup ? status.st_mode : FileOwnership.withoutGroup(status.st_mode)) & (keepsOwner ? 0o7777 : 0o1777)
        var present = stat()
        // Not without need: on some disks it takes the access list away.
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
