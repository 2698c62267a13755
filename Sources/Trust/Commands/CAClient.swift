import PatinaJSON
import PatinaProtocol

/// How a command reaches the `CertificateService` of its host.
package protocol CAChannel: Sendable {
    /// Throws `CAError` if the service refuses.
    func send(_ request: CARequest, _ arguments: JSONValue) async throws -> JSONValue
    /// Whether an error of `send` means that the agent did not answer.
    func isDisconnection(_ error: any Error) -> Bool
}

/// The command's half of `patina ca`. It reads the root key, which the agent never sees.
package struct CAClient: Sendable {
    let channel: any CAChannel
    let machine: any TrustEnvironment

    package init(_ channel: any CAChannel, on machine: any TrustEnvironment) { (self.channel, self.machine) = (channel, machine) }

    var crypto: any Cryptography { machine.crypto }

    func send(_ request: CARequest, _ arguments: JSONValue = .object([])) async throws -> JSONValue {
        try await channel.send(request, arguments)
    }

    package func status() async throws -> JSONValue {
        let status = try await send(.status)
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
    ///   - readKey: finds the key of one of these roots in `keyFile`.
    package func addSigner(_ host: String?, keyFile: String, lifetime: CertificateLifetime?, readKey: ([DERCertificate]) throws -> CAKey?)
        async throws -> JSONValue
    {
        let status = try await send(.check)
        guard let root = try readKey(status.trustedRoots(using: crypto)) else {
            throw CAError("\(keyFile) is not the key of a root that the cluster trusts; after a rotation, use the new key")
        }
        return try await grant(host, by: root, lifetime: lifetime ?? status.lifetime)
    }

    package func removeSigner(_ host: String, isForced: Bool) async throws -> JSONValue {
        try await send(.removeSigner, .members(("host", .string(host)), ("force", .boolean(isForced))))
    }

    /// - Parameter hostKey: the key that the host must have; nil for any that it advertises.
    func grant(_ host: String?, hostKey: JSONValue? = nil, by root: CAKey, lifetime: CertificateLifetime) async throws -> JSONValue {
        try root.checkSigners(now: machine.unixTime)
        let rootID = JSONValue.string("\(root.certificate.key)")
        let request = JSONValue.members(("host", host.map { .string($0) } ?? .null), ("root", rootID), ("host_key", hostKey ?? .null))
        let answer = try await send(.signerKey, request)
        guard let publicKey = answer["public_key"]?.binary, let name = answer["host"]?.string, let hostKey = answer["host_key"]?.keyID,
            let address = answer["address"]?.string.flatMap({ Address($0) }), let sequence = answer["sequence"]?.integer
        else { throw CAError("the host sent no valid key") }
        let certificate = try root.issueIntermediate(for: publicKey, now: machine.unixTime)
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
        try await send(.publish, .members(("statement", JSONValue(binary: statement.bytes))))
    }

    func progress(of root: PublicKeyID, _ step: RotationProgress.Step) async throws -> JSONValue {
        try await send(.progress, .members(("root", .string("\(root)")), ("step", .string(step.rawValue))))
    }
}

/// Reads the answer to `CARequest.status`.
extension JSONValue {
    func trustedRoots(using crypto: any Cryptography) -> [DERCertificate] {
        (self["roots"]?.array ?? []).flatMap { $0["certificate"]?.certificates(using: crypto) ?? [] }
    }
    var lifetime: CertificateLifetime { self["lifetime_secs"]?.integer.flatMap { CertificateLifetime(seconds: Int($0)) } ?? .usual }
}
