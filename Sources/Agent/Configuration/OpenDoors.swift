import Glibc
import PatinaProtocol

/// What a configuration leaves open that is seldom meant so.
extension AgentConfiguration {
    /// What requests to `[api.consul]` must show; nil: nothing.
    var consulToken: String? { services.isConsulAnonymous ? nil : services.consulToken ?? api.bearerToken }

    /// Doors that others reach, and that ask for nothing or for less than the HTTP API does: a sentence each that says what to add.
    var openDoors: [String] {
        var sentences: [String] = []
        if api.bearerToken == nil, api.tokensFile == nil, api.tls?.verifiesClients != true,
            let bind = api.bind.first(where: { !$0.isLoopback })
        {
            sentences.append(
                "the HTTP API at \(bind) asks for nothing: whoever reaches it may read and write everything. "
                    + "Add authorization = { bearer-token = \"a long random text\" } under [api], or bind it to 127.0.0.1")
        }
        guard let consul = services.consul else { return sentences }
        if consulToken == nil {
            let demandsNamed = api.tokensFile != nil && !services.isConsulAnonymous
            guard !consul.isLoopback, !demandsNamed else { return sentences }
            sentences.append(
                "Consul's API at \(consul) asks for nothing: whoever reaches it may register and remove services for every host. "
                    + "Add token = \"a long random text\" under [api.consul], or bind it to 127.0.0.1")
        } else if services.consulToken == nil {
            let isShownInClear = api.tls != nil && !consul.isLoopback
            sentences.append(
                "[api.consul] demands the token of api.authorization, as it has none of its own"
                    + (isShownInClear ? ", and has no TLS, so that others may read it on the way" : "")
                    + ": add token = \"another long random text\" there, or anonymous = true if nobody is to need one")
        }
        return sentences
    }

    /// Files that everybody on this host may read and nobody should: keys, and a configuration with a token. A sentence each.
    ///
    /// - Parameter file: the configuration's.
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
        if let key = consul.tls?.key { files.append(("consul.client.tls.key_file", key)) }
        var sentences = files.filter { Self.isReadByAll($0.path) }.map { key, path in
            "everybody on this host may read the private key \(path) (\(key)): chmod 600 \(path)"
        }
        if hasSecretsInFile, Self.isReadByAll(file) {
            sentences.append("everybody on this host may read \(file), which has a token in it: chmod 640 \(file)")
        }
        return sentences
    }

    /// Whether the file's mode, and those of all folders above it, let everybody read it.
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
    /// Only programs of the same host reach it.
    fileprivate var isLoopback: Bool { ipv4.map { $0 >> 24 == 127 } ?? (high == 0 && low == 1) }
}
