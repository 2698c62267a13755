import PatinaIO
import PatinaJSON
import PatinaProtocol
import PatinaTrust

/// Carries a `CARequest` over the admin socket, as `{"CA":{"Status":{}}}`. It is not an `AdminCommand`, because that enum is frozen.
extension CARequest {
    static func parse(_ frame: [UInt8]) -> (request: CARequest, arguments: JSONValue)? {
        guard case .object(let members)? = (try? JSONValue(json: frame))?["CA"], members.count == 1,
            let request = CARequest(rawValue: members[0].key)
        else { return nil }
        return (request, members[0].value)
    }
}

private struct AdminCAChannel: CAChannel {
    let client: AdminClient

    func isDisconnection(_ error: any Error) -> Bool { error is AdminClient.Failure }

    func send(_ request: CARequest, _ arguments: JSONValue) async throws -> JSONValue {
        let command = JSONValue.members(("CA", .members((request.rawValue, arguments))))
        do { return try await client.ask(command) } catch AdminClient.Failure.refused(let reason) { throw CAError(reason) }
    }
}

extension AdminService {
    func answer(_ request: CARequest, _ arguments: JSONValue) async -> [AdminResponse] {
        guard let ca else {
            return [.failure("this host has no CA (gossip.tls.ca_file): `patina init cluster` sets one up", code: .invalidConfiguration)]
        }
        if request.needsMember, backend.wasRemoved { return [.hostWasRemoved] }
        do { return [.json(try await ca.answer(request, arguments)), .success] } catch {
            return [.failure("\(error)", code: .commandFailed)]
        }
    }
}

extension CAClient {
    package init(socket: String) { self.init(AdminCAChannel(client: AdminClient(path: socket)), on: LocalMachine()) }

    package func addSigner(_ host: String?, keyFile: String, lifetime: CertificateLifetime?) async throws -> JSONValue {
        try await addSigner(host, keyFile: keyFile, lifetime: lifetime) { roots in
            do throws(CertificateError) { return try CAKey.read(keyFile, for: roots) } catch {
                throw CAError(
                    "\(error). Run this as root on the host with the root key, or pass --ca-key. If the key is lost, run "
                        + "`patina ca rotate` on a signer")
            }
        }
    }

    /// `ca_key.pem` next to the CA file.
    package static func usualKeyFile(_ configuration: AgentConfiguration) throws(CAError) -> String {
        "\(Files.parent(of: try CertificateStore.required(configuration).caFile) ?? "")/\(Certificates.caKeyFile)"
    }
}
