import CLinux
import Glibc
import PatinaIO
import PatinaTOML

/// The file that `api.tokens_file` names. Every call blocks.
package struct TokenFile: Sendable {
    static let byteLimit = 4 << 20

    package let path: String
    /// Of the agent that is to read it, by which its user is known; nil: of none.
    private let database: String?

    package init(path: String, database: String? = nil) {
        self.path = path
        self.database = database
    }

    func tokens() throws(TokenFault) -> [NamedToken] { try read().tokens }

    package func grants() throws(TokenFault) -> [TokenGrant] { try tokens().map { TokenGrant($0.rights) } }

    /// Adds a token, and makes the file if there is none.
    ///
    /// - Returns: the token, which is kept nowhere.
    package func create(_ grant: TokenGrant) throws(TokenFault) -> String {
        let (token, kept) = NamedToken.make(grant.rights)
        try change(makes: true) { (list) throws(TokenFault) in try list.adding(kept) }
        return token
    }

    package func revoke(_ name: String) throws(TokenFault) {
        try change(makes: false) { (list) throws(TokenFault) in try list.removing(name) }
    }

    /// Whether everybody on this host could put a token into it.
    var isWrittenByAll: Bool {
        var status = stat()
        return stat(path, &status) == 0 && status.st_mode & S_IWOTH != 0
    }

    private func read() throws(TokenFault) -> TokenList {
        let bytes: [UInt8]
        do throws(SystemError) {
            // A pipe would keep whoever reads it waiting.
            guard case .file = try FileDestination(path) else { throw SystemError("read", code: ENOTSUP) }
            bytes = try Files.read(path, limit: Self.byteLimit)
        } catch {
            let reason =
                switch error.code {
                case ENOENT: "there is no such file; `patina token create` makes it"
                case EACCES: "the user \(Account.current.name) may not; it should belong to the agent's user"
                case EFBIG: "it has more than \(Self.byteLimit) bytes"
                case ENOTSUP: "it is no plain file"
                default: error.reason
                }
            throw TokenFault("cannot read the tokens in \(path): \(reason)")
        }
        let text: String
        do throws(SavedText.Mistake) { text = try SavedText.decode(bytes) } catch { throw TokenFault("\(path): \(error)") }
        return try TokenList(text, file: path)
    }

    private func change(makes: Bool, _ edit: (TokenList) throws(TokenFault) -> TokenList) throws(TokenFault) {
        // A link stays one.
        guard case .file(let real)? = try? FileDestination(path), let folder = Files.parent(of: real) else {
            _ = try read()
            throw TokenFault("\(path) is no plain file")
        }
        // Of two commands at a time neither undoes the other. The folder is locked because the file is replaced.
        let lock = open(folder, O_RDONLY | O_DIRECTORY | O_CLOEXEC)
        guard lock >= 0 else { throw fault(SystemError("open \(folder)")) }
        defer { close(lock) }
        while flock(lock, LOCK_EX) != 0, errno == EINTR {}
        let isNew = makes && !Files.exists(real)
        let bytes = Array(try edit(isNew ? TokenList("", file: path) : read()).text.utf8)
        do throws(SystemError) {
            guard bytes.count <= Self.byteLimit else { throw SystemError("write", exceeding: Self.byteLimit) }
            if isNew { try make(real, in: folder, bytes) } else { try Files.renewSecret(real, with: bytes) }
        } catch {
            throw fault(error)
        }
        // A token that was revoked does not come back with a power loss.
        fsync(lock)
    }

    /// As the keys of a member: for the agent's user alone.
    private func make(_ real: String, in folder: String, _ bytes: [UInt8]) throws(SystemError) {
        let temporary = "\(folder)/.\(String(UInt64.random(in: 0...UInt64.max), radix: 36)).new"
        var files = NewFiles()
        defer { files.takeBack() }
        try files.file(temporary, bytes, mode: 0o600, owner: geteuid() == 0 ? agentsUser : nil)
        guard rename(temporary, real) == 0 else { throw SystemError("rename to \(real)") }
    }

    private var agentsUser: Account? {
        guard let database else { return nil }
        if let owner = Account.owner(of: database) { return owner }
        // The folder of an agent of the package is made when it first starts.
        return Files.parent(of: database).flatMap(Account.owner) ?? Account.named("patina")
    }

    private func fault(_ error: SystemError) -> TokenFault {
        let advice = error.code == EACCES && geteuid() != 0 ? "; run this as root" : error.code == ENOENT ? "; make its folder" : ""
        return TokenFault("cannot write the tokens in \(path): \(error.reason)\(advice)")
    }
}
