import PatinaProtocol
import PatinaRuntime
import PatinaTrust

extension JoinClient {
    init(_ token: JoinToken, servers: [HostAndPort], timeout: Duration) {
        self.init(token, servers: servers, timeout: timeout, on: LocalMachine()) { request, server, roots, timeout in
            try await EnrollmentClient.send(EnrollmentKind.join.request(request), to: server.description, timeout: timeout) { chain in
                roots.flatMap { chain.rejectionAsServer(roots: $0) }
            }.bytes
        }
    }
}

extension MembershipProbe {
    /// - Parameter files: content by path, which is used instead of the files of `security`.
    init(_ security: QUICSecurity, files: [String: [UInt8]] = [:], roots: [UInt8], timeout: Duration) {
        self.init(on: LocalMachine()) { request, member throws(EnrollmentError) in
            PeerResponse(try await EnrollmentClient.send(request, to: member, as: security, files: files, roots: roots, timeout: timeout))
        }
    }

    /// For credentials that are in no file yet.
    init(_ grant: JoinGrant, key: [UInt8], timeout: Duration) {
        let names = (chain: "the new certificate", key: "the host's key", roots: "the cluster's CAs")
        self.init(
            .mutualTLS(certificate: names.chain, key: names.key, ca: names.roots),
            files: [names.chain: grant.chain, names.key: key, names.roots: grant.roots], roots: grant.roots, timeout: timeout)
    }

    static func addresses(of hosts: [HostAndPort]) -> [Address] { addresses(of: hosts, on: LocalMachine()) }
}
