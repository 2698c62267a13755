import Glibc
import PatinaIO

/// Creates one of the agent's Unix sockets, with its directory and file mode.
struct SocketFile {
    /// The configuration key, for errors.
    let key: String
    let path: String
    /// The socket has this mode from the moment it exists.
    let mode: mode_t

    /// Starts listening. It creates a missing directory for the same users, and removes a stale socket left by a killed agent.
    ///
    /// - Returns: a non-blocking socket.
    func listen() throws(AgentError) -> CInt {
        guard path.utf8.count <= SocketAddress.unixPathLimit, !path.utf8.contains(0) else {
            throw refuse("the path is longer than the \(SocketAddress.unixPathLimit) bytes that the system allows")
        }
        if let directory = Files.parent(of: path) {
            // Grant search permission wherever there is read permission.
            let mode = mode | (mode & 0o444) >> 2
            do { try Files.makeDirectory(directory, mode: mode) } catch { throw refuse("cannot create the directory \(directory)") }
        }
        try removeStale()
        do throws(SystemError) {
            return try Sockets.listen(onUnix: path, mode: mode)
        } catch {
            throw refuse(error.reason)
        }
    }

    /// Removes a socket that nothing listens on. Any other file is left alone.
    private func removeStale() throws(AgentError) {
        var status = stat()
        guard lstat(path, &status) == 0 else { return }
        guard status.st_mode & S_IFMT == S_IFSOCK else {
            throw refuse("a file that is not a socket exists there; remove it, or choose another path")
        }
        do throws(SystemError) {
            // A stalled agent has a full backlog but still owns the socket.
            close(try Sockets.connectNonBlocking(toUnix: path))
        } catch {
            guard error.code == ECONNREFUSED else { throw refuse("another agent is already listening there") }
            guard unlink(path) == 0 else { throw refuse(SystemError("unlink").reason) }
            return
        }
        throw refuse("another agent is already listening there")
    }

    private func refuse(_ reason: String) -> AgentError { .cannotListen(key: key, address: path, reason: reason) }
}
