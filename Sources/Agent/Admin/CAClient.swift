import PatinaIO
import PatinaJSON
import PatinaProtocol

/// Carries a `CARequest` over the admin socket, as `{"CA":{"Status":{}}}`. It is not an `AdminCommand`, because that enum is frozen.
extension CARequest {
    static func parse(_ frame: [UInt8]) -> (request: CARequest, arguments: JSONValue)? {
        guard case .object(let members)? = (try? JSONValue(json: frame))?["CA"], members.count == 1,
            let request = CARequest(rawValue: members[0].key)
        else { return nil }
        return (request, members[0].value)
    }

    func send(_ arguments: JSONValue = .object([]), to client: AdminClient) async throws -> JSONValue {
        let command = JSONValue.members(("CA", .members((rawValue, arguments))))
        do { return try await client.ask(command) } catch AdminClient.Failure.refused(let reason) { throw CAError(reason) }
    }
}

extension AdminService {
    func answer(_ request: CARequest, _ arguments: JSONValue) async -> [AdminResponse] {
        guard let ca else {
            return [.failure("this host has no CA (gossip.tls.ca_file): `patina init cluster` sets one up", code: .invalidConfiguration)]
        }
        if request != .status, request != .progress, backend.wasRemoved { return [.hostWasRemoved] }
        do { return [.json(try await ca.answer(request, arguments)), .success] } catch {
            return [.failure("\(error)", code: .commandFailed)]
        }
    }
}

/// The command's half of `patina ca`. It reads the root key, which the agent never sees.
package struct CAClient: Sendable {
    let admin: AdminClient

    package init(socket: String) { admin = AdminClient(path: socket) }

    package func status() async throws -> JSONValue {
        let status = try await CARequest.status.send(to: admin)
        guard let root = status["rotation"]?["root"]?.keyID, case .object(let members) = status else { return status }
        let step: RotationProgress.Step = status["signers"]?.array?.contains { $0["root"]?.keyID == root } == true ? .renew : .trust
        let waiting = try await progress(of: root, step)["waiting"] ?? .null
        let rotation = JSONValue.members(
            ("root", .string("\(root)")), ("host", status["rotation"]?["host"] ?? .null), ("step", .string(step.rawValue)),
            ("waiting", waiting))
        return .object(members.map { $0.key == "rotation" ? JSONValue.Member($0.key, rotation) : $0 })
    }

    /// Makes a host a signer, or changes the lifetime if it is one.
    ///
    /// - Parameters:
    ///   - host: nil for this host.
    ///   - lifetime: nil keeps the cluster's.
    package func addSigner(_ host: String?, keyFile: String, lifetime: CertificateLifetime?) async throws -> JSONValue {
        let status = try await CARequest.check.send(to: admin)
        let root: CAKey?
        do throws(CertificateError) { root = try CAKey.read(keyFile, for: status.trustedRoots) } catch {
            throw CAError(
                "\(error). Run this as root on the host with the root key, or pass --ca-key. If the key is lost, run `patina ca rotate` "
                    + "on a signer")
        }
        guard let root else {
            throw CAError("\(keyFile) is not the key of a root that the cluster trusts; after a rotation, use the new key")
        }
        return try await grant(host, by: root, lifetime: lifetime ?? status.lifetime)
    }

    package func removeSigner(_ host: String, isForced: Bool) async throws -> JSONValue {
        try await CARequest.removeSigner.send(.members(("host", .string(host)), ("force", .boolean(isForced))), to: admin)
    }

    /// `ca_key.pem` next to the CA file.
    package static func usualKeyFile(_ configuration: AgentConfiguration) throws(CAError) -> String {
        "\(Files.parent(of: try CertificateStore.required(configuration).caFile) ?? "")/\(Certificates.caKeyFile)"
    }

    /// - Parameter hostKey: the key that the host must have; nil for any that it advertises.
    func grant(_ host: String?, hostKey: JSONValue? = nil, by root: CAKey, lifetime: CertificateLifetime) async throws -> JSONValue {
        try root.checkSigners(now: Int(unixMilliseconds() / 1_000))
        let rootID = JSONValue.string("\(root.certificate.key)")
        let request = JSONValue.members(("host", host.map { .string($0) } ?? .null), ("root", rootID), ("host_key", hostKey ?? .null))
        let answer = try await CARequest.signerKey.send(request, to: admin)
        guard let publicKey = answer["public_key"]?.binary, let name = answer["host"]?.string, let hostKey = answer["host_key"]?.keyID,
            let address = answer["address"]?.string.flatMap({ Address($0) }), let sequence = answer["sequence"]?.integer
        else { throw CAError("the host sent no valid key") }
        let certificate = try root.issueIntermediate(for: publicKey, now: Int(unixMilliseconds() / 1_000))
        let grant = SignerGrant(
            certificate: certificate, host: name, address: address, hostKey: hostKey, lifetime: lifetime,
            sequence: UInt32(clamping: sequence))
        let change = try await publish(CAStatement(.signer(grant), by: root))
        return .members(
            ("host", .string(name)), ("address", .string("\(address)")), ("key", .string("\(certificate.key)")), ("root", rootID),
            ("expires", .integer(Int64(certificate.end))), ("lifetime_secs", .integer(Int64(lifetime.seconds))),
            ("unconfirmed", change["unconfirmed"] ?? .null), ("down", change["down"] ?? .null))
    }

    @discardableResult
    func publish(_ statement: CAStatement) async throws -> JSONValue {
        try await CARequest.publish.send(.members(("statement", try JSONValue(binary: statement.bytes))), to: admin)
    }

    func progress(of root: PublicKeyID, _ step: RotationProgress.Step) async throws -> JSONValue {
        try await CARequest.progress.send(.members(("root", .string("\(root)")), ("step", .string(step.rawValue))), to: admin)
    }
}

/// Reads the answer to `CARequest.status`.
extension JSONValue {
    var trustedRoots: [DERCertificate] { (self["roots"]?.array ?? []).flatMap { $0["certificate"]?.certificates ?? [] } }
    var lifetime: CertificateLifetime { self["lifetime_secs"]?.integer.flatMap { CertificateLifetime(seconds: Int($0)) } ?? .usual }
}
