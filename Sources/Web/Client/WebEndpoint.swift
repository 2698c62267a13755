import Glibc
import PatinaCore
import PatinaIO
import Synchronization

/// Where a client finds a server, and how it speaks to it.
public enum WebEndpoint: Hashable, Sendable, CustomStringConvertible {
    case plain(Address)
    /// Over TLS.
    case secure(Address, ServerTrust)
    /// A Unix socket.
    case unix(path: String)

    public var description: String {
        switch self {
        case .plain(let address): "\(address)"
        case .secure(let address, let trust): "https://\(trust.host(address))"
        case .unix(let path): "unix:\(path)"
        }
    }

    /// What requests name as their host.
    var host: String {
        switch self {
        case .plain(let address): "\(address)"
        case .secure(let address, let trust): trust.host(address)
        case .unix: "localhost"
        }
    }

    /// Connects, and waits for it.
    ///
    /// - Parameter timeout: of connecting, and from then on of each `send` and `recv`, which fail with EAGAIN; nil: none.
    func connect(timeout: Duration?) throws(SystemError) -> CInt {
        switch self {
        case .plain(let address), .secure(let address, _): return try Sockets.connect(to: address, timeout: timeout)
        case .unix(let path): return try Sockets.connect(toUnix: path, timeout: timeout)
        }
    }

    /// A non-blocking socket that is being connected; see `Sockets.startConnecting`.
    ///
    /// - Throws: EAGAIN when it may be tried again soon.
    func startConnecting() throws(SystemError) -> CInt {
        switch self {
        case .plain(let address), .secure(let address, _): return try Sockets.startConnecting(to: address)
        case .unix(let path): return try Sockets.connectNonBlocking(toUnix: path)
        }
    }

    /// TLS on a connected socket that never waits; nil where there is none.
    ///
    /// - Parameter language: what is spoken behind it, as ALPN names it.
    func secure(_ descriptor: CInt, speaking language: String = "http/1.1") throws(TLSFault) -> SecureStream? {
        guard case .secure(_, let trust) = self else { return nil }
        let role = SecureStream.Role.client(
            of: trust.name, isVerified: trust.isVerified, speaks: language, takesOldServers: trust.takesOldServers)
        return try SecureStream(trust.credentials, on: descriptor, as: role)
    }

    /// The same for who asks only whether the server works: it may speak what GnuTLS speaks by default, as other programs do.
    var takingOldServers: WebEndpoint {
        guard case .secure(let address, let trust) = self else { return self }
        return .secure(address, ServerTrust(takingOldServers: trust))
    }
}

/// What a client of HTTPS demands of the server, and what it shows itself. Two are equal when they demand and show the same.
public final class ServerTrust: Hashable, Sendable {
    /// How long what the system trusts is believed to be the same. To read it takes milliseconds and megabytes.
    private static let lifetime = Duration.seconds(600)
    private static let system = Mutex<(credentials: StreamCredentials, read: ContinuousClock.Instant)?>(nil)
    /// Of clients that demand nothing.
    private static let none = Mutex<StreamCredentials?>(nil)

    /// The name or IP address that the server's certificate must have. Servers are told it.
    public let name: String
    /// False: the server may show any certificate, also somebody else's.
    let isVerified: Bool
    /// Else the server has to speak what this program's own does.
    let takesOldServers: Bool
    let credentials: StreamCredentials

    /// Reads the files; blocks.
    ///
    /// - Parameters:
    ///   - authority: whose certificates are trusted, PEM; nil: those that the system trusts.
    ///   - client: shown when the server asks for a certificate.
    public init(name: String, authority: String? = nil, client: TLSKeyFiles? = nil) throws(TLSFault) {
        self.name = name
        isVerified = true
        takesOldServers = false
        guard authority != nil || client != nil else {
            credentials = try Self.systemCredentials()
            return
        }
        credentials = try StreamCredentials()
        if let authority {
            try credentials.trust(authority, try StreamCredentials.read(authority))
        } else {
            credentials.trustSystem()
        }
        if let client {
            try credentials.present(client, (try StreamCredentials.read(client.certificate), try StreamCredentials.read(client.key)))
        }
    }

    /// Trusts whoever answers: for checks, which send nothing worth hiding.
    ///
    /// - Parameter name: the one that the server is asked for.
    public init(unverified name: String) throws(TLSFault) {
        self.name = name
        isVerified = false
        takesOldServers = false
        credentials = try Self.none.withLock { (none) throws(TLSFault) in
            if let none { return none }
            let credentials = try StreamCredentials()
            none = credentials
            return credentials
        }
    }

    fileprivate init(takingOldServers other: ServerTrust) {
        name = other.name
        isVerified = other.isVerified
        takesOldServers = true
        credentials = other.credentials
    }

    /// One for all who trust the system alone.
    private static func systemCredentials() throws(TLSFault) -> StreamCredentials {
        try system.withLock { (system) throws(TLSFault) in
            if let system, system.read.duration(to: .now) < lifetime { return system.credentials }
            let credentials = try StreamCredentials()
            credentials.trustSystem()
            system = (credentials, .now)
            return credentials
        }
    }

    func host(_ address: Address) -> String { name.contains(":") ? "[\(name)]:\(address.port)" : "\(name):\(address.port)" }

    public static func == (left: ServerTrust, right: ServerTrust) -> Bool {
        left.name == right.name && left.isVerified == right.isVerified && left.takesOldServers == right.takesOldServers
            && left.credentials === right.credentials
    }

    public func hash(into hasher: inout Hasher) {
        hasher.combine(name)
        hasher.combine(ObjectIdentifier(credentials))
    }
}
