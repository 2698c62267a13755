import Glibc
import PatinaProtocol

/// Warnings about insecure settings that are rarely intended.
extension AgentConfiguration {
    /// The token that `[api.consul]` requires; nil if it requires none.
    var consulToken: String? { services.isConsulAnonymous ? nil : services.consulToken ?? api.bearerToken }

    /// A warning with a fix for each listener that other hosts can reach without a token, or that exposes the HTTP API's token.
    var securityWarnings: [String] {
        var sentences: [String] = []
        if !api.isGuarded, let bind = api.bind.first(where: { !$0.isLoopback }) {
            sentences.append(
                "the HTTP API at \(bind) requires no authentication: anyone who can reach it can read and write everything. "
                    + "Add authorization = { bearer-token = \"a long random string\" } under [api], or bind it to 127.0.0.1")
        }
        guard let consul = services.consulAddresses.first(where: { !$0.isLoopback }) ?? services.consul else { return sentences }
        if consulToken == nil {
            let demandsNamed = api.hasNamedTokens && !services.isConsulAnonymous
            guard !consul.isLoopback, !demandsNamed else { return sentences }
            sentences.append(
                "the Consul API at \(consul) requires no authentication: anyone who can reach it can register and remove "
                    + "services for every host. Add token = \"a long random string\" under [api.consul], or bind it to 127.0.0.1")
        } else if services.consulToken == nil {
            let isShownInClear = api.tls != nil && !consul.isLoopback
            sentences.append(
                "[api.consul] has no token of its own, so it requires the token of api.authorization"
                    + (isShownInClear ? ", which travels unencrypted because this API has no TLS" : "")
                    + ": add token = \"another long random string\" there, or anonymous = true to require none")
        }
        return sentences
    }

    /// A warning for each world-readable private key, and for a world-readable configuration that contains a token.
    ///
    /// - Parameter file: the configuration file.
    func exposedFiles(_ file: String) -> [String] {
        var files: [(key: String, path: String)] = []
        switch gossip.security {
        case .plaintext: break
        case .server(let server, _): files.append(("gossip.tls.key_file", server.key))
        case .mutual(let server, _, let client):
            files.append(("gossip.tls.key_file", server.key))
            if client.key != server.key { files.append(("gossip.tls.client.key_file", client.key)) }
        }
        if let tls = api.tls { files.append(("api.tls.key_file", tls.server.key)) }
        files += postgres.listeners.compactMap(\.tls).map { ("api.pg.tls.key_file", $0.server.key) }
        if let key = consul.tls?.key { files.append(("consul.client.tls.key_file", key)) }
        var sentences = files.filter { Self.isReadByAll($0.path) }.map { key, path in
            "the private key \(path) (\(key)) is world-readable: chmod 600 \(path)"
        }
        if hasSecretsInFile, Self.isReadByAll(file) {
            sentences.append("\(file) contains a token and is world-readable: chmod 640 \(file)")
        }
        return sentences
    }

    /// Whether the modes of the file and all its parent directories let every user read it.
    private static func isReadByAll(_ path: String) -> Bool {
        guard let real = realpath(path, nil) else { return false }
        defer { free(real) }
        var status = stat()
        guard stat(real, &status) == 0, status.st_mode & S_IROTH != 0 else { return false }
        var folder = String(cString: real)
        while let slash = folder.lastIndex(of: "/") {
            folder = String(folder[..<slash])
            guard stat(folder.isEmpty ? "/" : folder, &status) == 0 else { return false }
            guard status.st_mode & S_IXOTH != 0 else { return false }
        }
        return true
    }
}

extension Address {
    var isLoopback: Bool { ipv4.map { $0 >> 24 == 127 } ?? (high == 0 && low == 1) }
}
