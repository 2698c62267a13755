import PatinaIO
import Synchronization

/// The certificate that servers show, and whom they ask for one. Files that change are taken for connections from then on; those that
/// there are go on.
public final class ServerIdentity: Sendable {
    public struct Files: Hashable, Sendable {
        public var server: TLSKeyFiles
        /// The authority of clients' certificates, PEM: who shows one must have it from there.
        public var authority: String?
        /// Who shows none is refused. Needs an authority.
        public var demandsClients = false

        public init(server: TLSKeyFiles, authority: String? = nil, demandsClients: Bool = false) {
            self.server = server
            self.authority = authority
            self.demandsClients = demandsClients
        }
    }

    /// What a new connection begins with.
    struct Current: Sendable {
        let credentials: StreamCredentials
        let clients: SecureStream.Clients
        /// What is in the files, to see when they change.
        fileprivate let content: Content
    }

    fileprivate struct Content: Hashable {
        var certificate: [UInt8]
        var key: [UInt8]
        var authority: [UInt8]?
    }

    public let files: Files
    private let state: Mutex<Current>

    /// Reads the files; blocks.
    public init(_ files: Files) throws(TLSFault) {
        self.files = files
        state = Mutex(try Self.load(files, try Self.read(files)))
    }

    var current: Current { state.withLock { $0 } }

    /// What is shown to new connections, as its file had it.
    public var certificate: [UInt8] { current.content.certificate }

    /// Whether the certificate is one for this host.
    func names(_ host: String) -> Bool { StreamCredentials.certificate(certificate, names: host) }

    /// Reads the files again; blocks. When one of them cannot be used, all stays as it was.
    ///
    /// - Returns: true when there was something else in them.
    public func reload() throws(TLSFault) -> Bool {
        let content = try Self.read(files)
        guard content != current.content else { return false }
        let loaded = try Self.load(files, content)
        state.withLock { $0 = loaded }
        return true
    }

    /// Throws unless the files could be loaded after some of them get new content, which is given by path. Blocks while it reads.
    package static func check(_ files: Files, replacing new: [String: [UInt8]]) throws(TLSFault) {
        _ = try load(files, try read(files, replacing: new))
    }

    private static func read(_ files: Files, replacing new: [String: [UInt8]] = [:]) throws(TLSFault) -> Content {
        func bytes(of path: String) throws(TLSFault) -> [UInt8] {
            if let bytes = new[path] { return bytes }
            return try StreamCredentials.read(path)
        }
        var content = Content(certificate: try bytes(of: files.server.certificate), key: try bytes(of: files.server.key))
        if let authority = files.authority { content.authority = try bytes(of: authority) }
        return content
    }

    private static func load(_ files: Files, _ content: Content) throws(TLSFault) -> Current {
        let credentials = try StreamCredentials()
        try credentials.present(files.server, (content.certificate, content.key))
        if let path = files.authority, let authority = content.authority { try credentials.trust(path, authority) }
        let clients: SecureStream.Clients = files.demandsClients ? .demanded : files.authority == nil ? .anybody : .checked
        return Current(credentials: credentials, clients: clients, content: content)
    }
}
