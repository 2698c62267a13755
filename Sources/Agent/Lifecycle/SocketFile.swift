import Glibc
import PatinaIO

/// The file that a Unix socket of the agent is reached by.
struct SocketFile {
    /// The setting that names it, for errors.
    let key: String
    let path: String
    /// Who may open it, from its first moment on.
    let mode: mode_t

    /// Listens. The directory is made when it is missing, for the same users, and what an agent left there that was killed is taken away.
    ///
    /// - Returns: a non-blocking socket.
    func listen() throws(AgentError) -> CInt {
        guard path.utf8.count <= SocketAddress.unixPathLimit, !path.utf8.contains(0) else {
            throw refuse("the path is longer than the \(SocketAddress.unixPathLimit) bytes that the system allows")
        }
        if let directory = Files.parent(of: path) {
            // Who reads a directory may search it.
            let mode = mode | (mode & 0o444) >> 2
            do { try Files.makeDirectory(directory, mode: mode) } catch { throw refuse("the directory \(directory) cannot be made") }
        }
        try removeStale()
        do throws(SystemError) {
            return try Sockets.listen(onUnix: path, mode: mode)
        } catch {
            throw refuse(error.reason)
        }
    }

    /// A socket that nobody answers on is what an agent left that was killed. Anything else stays.
    private func removeStale() throws(AgentError) {
        var status = stat()
        guard lstat(path, &status) == 0 else { return }
        guard status.st_mode & S_IFMT == S_IFSOCK else {
            throw refuse("there is a file that is no socket; remove it, or choose another path")
        }
        do throws(SystemError) {
            // One that stands still has a full queue, and is there all the same.
            close(try Sockets.connectNonBlocking(toUnix: path))
        } catch {
            guard error.code == ECONNREFUSED else { throw refuse("another agent answers there already") }
            guard unlink(path) == 0 else { throw refuse(SystemError("unlink").reason) }
            return
        }
        throw refuse("another agent answers there already")
    }

    private func refuse(_ reason: String) -> AgentError { .cannotListen(key: key, address: path, reason: reason) }
}
