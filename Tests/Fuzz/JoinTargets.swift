import PatinaProtocol

@testable import PatinaAgent
@testable import PatinaTrust

/// What joining reads: a pasted token, a request from any host, a response from any server, and a token's record.
let joinTargets = [
    Target(name: "joining") { bytes in
        if let token = try? JoinToken(parsing: String(decoding: bytes, as: UTF8.self)) {
            precondition((try? JoinToken(parsing: token.text))?.secret == token.secret, "a token changes when it is written")
        }
        // The checksum keeps random bytes from reaching a token's addresses.
        var reader = ByteReader(bytes)
        _ = try? reader.readHosts(limit: JoinToken.serverLimit)
        if let request = try? JoinRequest(bytes: bytes) {
            precondition((try? JoinRequest(bytes: request.bytes)) == request, "a request changes when it is written")
            if case .join(let key, _) = request.step {
                _ = (try? X509PublicKey(der: key))?.verifies(request.proof, of: request.signedBytes)
            }
        }
        _ = try? JoinResponse.read(bytes, answering: [], key: [0], using: .gnuTLS)
        if case .granted(let grant)? = try? JoinResponse(body: bytes) {
            precondition((grant.schema ?? []).allSatisfy { !$0.name.contains("/") }, "a schema file would leave its folder")
            precondition(grant.settings.allSatisfy { !$0.value.utf8.contains(10) }, "a setting would add a line")
        }
        _ = RotationProof(bytes: bytes, using: .gnuTLS)
        if let entry = try? Admission(bytes: bytes[...]) {
            precondition(Admission(entry.record) == entry, "an admission changes when it is written")
        }
        _ = try? JoinTokenRecord(ClusterRecord(kind: .joinToken, key: "", value: bytes), using: .gnuTLS)
    }
]
