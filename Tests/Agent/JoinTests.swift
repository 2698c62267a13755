import Glibc
import PatinaAccess
import PatinaLogging
import PatinaProtocol
import PatinaStore
import TestSupport
import Testing

@testable import PatinaAgent
@testable import PatinaTrust

@Suite("Joining with a token")
struct JoinTests {
    private static let signer = Address(ipv4: 0x0A00_0001, port: 4_001)

    private struct Issuer: JoinIssuer {
        let roots: [UInt8]
        let isSigner = true

        var rootKeys: [PublicKeyID] { JoinToken.rootIDs(roots) }

        func isRevoked(_ key: PublicKeyID) -> Bool { false }
        func isAdmitted(_ key: PublicKeyID) async throws(StoreError) -> Bool { false }
        func awaitedPeers() async throws(StoreError) -> [String] { [] }
        func signerAddresses() async -> [Address] { [JoinTests.signer] }
        func issueChain(publicKey: [UInt8], hosts: [String]) async throws -> [UInt8] { publicKey }
    }

    private func service(_ node: ScriptedBackend, now: Int = 1_000, roots: [UInt8]? = nil) throws -> JoinService {
        let issuer = Issuer(roots: try roots ?? Certificates.makeCA().certificate)
        let host = NodeTrustHost(node: node, logger: Logger(label: "test") { _ in }) { Int64(now) * 1_000 }
        return JoinService(host, issuer: issuer, .init(name: "ash", bootstrap: []), offer: { ([], []) })
    }

    private func token(_ options: JoinToken.Options, at service: JoinService) async throws -> JoinToken {
        let made = try await service.makeToken(options, seconds: 1 << 33, servers: [HostAndPort(Self.signer)])
        try await service.node.changeClusterRecords(made.changes)
        return made.token
    }

    /// Returns `granted`, or the code of the refusal.
    private func join(_ token: JoinToken, key: X509Key, proof: X509Key? = nil, at service: JoinService) async throws -> String {
        var request = JoinRequest(
            tokenID: try token.id(), nonce: Array(repeating: 1, count: JoinRequest.nonceBytes),
            step: .join(key: try X509PublicKey(key).der(), names: ["10.0.0.2"]))
        request.signature = try X509Key(pem: token.signingKey(using: .gnuTLS)).signature(of: request.signedBytes)
        request.proof = try (proof ?? key).signature(of: request.signedBytes)
        let bytes = await service.answer(request.bytes, from: Self.signer)
        switch try JoinResponse.read(bytes, answering: request.bytes, key: token.responseKey(using: .gnuTLS), using: .gnuTLS) {
        case (.granted, true): return "granted"
        case (.refused(let code, _), true): return code.rawValue
        default: return "not authentic"
        }
    }

    @Test("join tokens: pasted text is understood, and any cut or changed letter is refused")
    func text() async throws {
        let token = try await token([.ephemeral], at: service(ScriptedBackend()))
        let letters = Array(token.text)
        let lines = stride(from: 0, to: letters.count, by: 9).map { String(letters[$0...].prefix(9)) }
        #expect(try JoinToken(text: "Token:\r\n \(lines.joined(separator: "\r\n\u{A0}"))\nRegards") == token)
        for index in letters.indices.dropLast() {
            var changed = letters
            changed[index] = changed[index] == "A" ? "B" : "A"
            #expect((try? JoinToken(text: String(changed))) == nil && (try? JoinToken(text: String(letters[...index]))) == nil)
        }
    }

    @Test("join tokens: a single-use token admits one key, also after a restart, and needs proof of that key")
    func singleUse() async throws {
        let node = ScriptedBackend()
        let (first, restarted) = (try service(node), try service(node))
        let token = try await token([.singleUse], at: first)
        let (key, other) = (try X509Key.makeP384(), try X509Key.makeP384())
        #expect(try await join(token, key: key, proof: other, at: first) == "unauthenticated")
        var restored = node
        restored.isCaughtUp = false
        #expect(try await join(token, key: key, at: service(restored)) == "unavailable")
        #expect(try await join(token, key: key, at: first) == "granted")
        #expect(try await join(token, key: other, at: restarted) == "join_token_used")
        #expect(try await join(token, key: key, at: restarted) == "granted")
        #expect(try await join(token, key: key, at: service(node, now: 1 << 34)) == "join_token_expired")
        _ = try await node.changeClusterRecords([.put(ClusterRecord(kind: .joinTokenRevocation, key: token.id(), value: []))])
        #expect(try await join(token, key: key, at: first) == "join_token_revoked")
    }

    @Test("join tokens: a host deletes expired ones only if it trusts its clock", arguments: [false, true])
    func doubtedClock(isDoubted: Bool) async throws {
        var node = ScriptedBackend()
        node.doubtsClock = isDoubted
        let id = try await token([], at: service(node)).id()
        _ = try await token([], at: service(node, now: 1 << 34))
        let ids = try await service(node).tokens().map(\.id)
        #expect(ids.contains(id) == isDoubted)
    }

    /// The code of the error with which a host gives up. Its key must never be sent.
    private func failure(_ token: JoinToken, _ answer: @escaping @Sendable ([UInt8]) async -> [UInt8]) async throws -> ErrorCode? {
        var client = JoinClient(token, servers: [], timeout: .zero, on: LocalMachine()) { request, _, _, _ in await answer(request) }
        do { _ = try await client.join(key: Certificates.makeKey().pem) { _ in throw CAError("a key was about to be sent") } } catch {
            return (error as? SetupError)?.code
        }
        return nil
    }

    @Test("join tokens: a host trusts the pinned CA and its proven successors, and no other, even with a valid MAC")
    func trust() async throws {
        let (node, now) = (ScriptedBackend(), time(nil))
        let roots = try (1...4).map { try GnuTLSCryptography().makeRoot(generation: $0, now: now) }
        let (pinned, second, third, stranger) = (roots[0], roots[1], roots[2], roots[3])
        let token = try await token([], at: service(node, roots: pinned.certificate.pem))
        func announce(_ root: CAKey, by author: CAKey, under sponsor: CAKey) async throws {
            let statement = try CAStatement(.newRoot(root.certificate, host: "a"), by: author)
            let proof = try #require(RotationProof(statement, roots: [sponsor.certificate]))
            _ = try await node.changeClusterRecords(proof.changes(besides: node.clusterRecords(of: .rotationProof)))
        }
        let key = try Certificates.makeKey()
        let signer = CAKey(certificate: try second.issueIntermediate(for: key.publicKey, now: now), key: key.pem)
        try await announce(second, by: pinned, under: pinned)
        try await announce(third, by: signer, under: second)
        // This statement names the pinned root as its author, but has another key's signature.
        try await announce(stranger, by: CAKey(certificate: pinned.certificate, key: stranger.key), under: pinned)

        let rotated = try service(node, roots: stranger.certificate.pem + third.certificate.pem)
        var client = JoinClient(token, servers: [], timeout: .zero, on: LocalMachine()) { request, _, _, _ in
            await rotated.answer(request, from: Self.signer)
        }
        let welcome = try await client.hello(member: nil)
        #expect(welcome?.roots == third.certificate.pem)

        // The first has the token's record, and the second does not.
        for impostor in [try service(node, roots: stranger.certificate.pem), try service(ScriptedBackend())] {
            let code = try await failure(token) { await impostor.answer($0, from: Self.signer) }
            #expect(code == .joinTokenForeign)
        }
        let forged = JoinResponse.welcome(roots: pinned.certificate.pem, rotations: [], signers: [HostAndPort(Self.signer)])
        let code = try await failure(token) { forged.bytes(answering: $0, key: [1], using: .gnuTLS) }
        #expect(code == .joinTokenForeign)
    }

    @Test("join tokens: an unusable signer is skipped, and a stranger at a token's address is not blamed once a member has answered")
    func causes() async throws {
        let (member, stranger) = (try service(ScriptedBackend()), try service(ScriptedBackend()))
        let token = try await token([], at: member)
        let (reused, unusable) = (Address(ipv4: 0x0A00_0008, port: 4_001), Address(ipv4: 0x0A00_0009, port: 4_001))
        let servers = [HostAndPort(reused), HostAndPort(unusable)]
        for signerIsUp in [true, false] {
            var client = JoinClient(token, servers: servers, timeout: .zero, on: LocalMachine()) { request, server, roots, _ in
                guard roots == nil || signerIsUp else { throw CAError("no response") }
                return await (server == reused ? stranger : member).answer(request, from: Self.signer)
            }
            var outcome = "granted"
            do {
                _ = try await client.join(key: Certificates.makeKey().pem) { signer in
                    guard signer != unusable else { throw SetupError("no route") }
                    return ["10.0.0.2"]
                }
            } catch {
                outcome = (error as? SetupError)?.code.rawValue ?? "\(error)"
            }
            #expect(outcome == (signerIsUp ? "granted" : "unavailable"))
        }
    }

    @Test("joining: the signer's own word counts only if no member that is still in the cluster answers")
    func confirmation() async throws {
        let (removed, member) = (
            try GnuTLSCryptography().makeRoot(generation: 1, now: time(nil)),
            try GnuTLSCryptography().makeRoot(generation: 1, now: time(nil))
        )
        func isConfirmed(_ answers: MembershipProbe.Answer..., signerIsUp: Bool = true) async -> Bool {
            let probe = MembershipProbe(machine: LocalMachine()) { address, keys in
                guard address == Self.signer else { return answers[Int(address.port)] }
                return signerIsUp ? .accepted(isRevoked: keys == [removed.certificate.key]) : .unanswered("down")
            }
            let others = answers.indices.map { Address(ipv4: 0x0A00_0002, port: UInt16($0)) }
            return await probe.objection(toGrantOf: Self.signer, members: [Self.signer] + others) == nil
        }
        #expect(await isConfirmed(.unanswered("down"), .untrusted("expired"), .refused("removed", key: removed.certificate.key)))
        #expect(await isConfirmed(.accepted(isRevoked: false), signerIsUp: false))
        #expect(await !isConfirmed(.unanswered("down"), .refused("revoked", key: member.certificate.key)))
        #expect(await !isConfirmed(.unanswered("down"), signerIsUp: false))
    }

    @Test("join responses: a grant has all revocations, or none if they do not fit", arguments: [1, 40])
    func revocations(count: Int) async throws {
        let service = try service(ScriptedBackend())
        let records = (0..<count).map { ClusterRecord(kind: .revocation, key: "\($0)", value: Array(repeating: 1, count: 60_000)) }
        try await service.node.changeClusterRecords(records.map { .put($0) })
        var client = JoinClient(try await token([], at: service), servers: [], timeout: .zero, on: LocalMachine()) { request, _, _, _ in
            await service.answer(request, from: Self.signer)
        }
        let (grant, _) = try await client.join(key: Certificates.makeKey().pem) { _ in ["10.0.0.2"] }
        #expect(grant.revocations == (count == 1 ? records : []) && grant.schema == [])
    }

    @Test("join responses: the grant of an older release ends after the schema")
    func olderGrant() throws {
        #expect(try JoinResponse(body: [1, 0, 0, 0, 0, 0, 0]) == .granted(JoinGrant(chain: [], roots: [], bootstrap: [])))
    }

    @Test("join responses: file names and settings pass only by allow list")
    func allowLists() throws {
        func read(_ grant: JoinGrant) throws -> JoinResponse {
            try JoinResponse.read(
                JoinResponse.granted(grant).bytes(answering: [], key: [1], using: .gnuTLS), answering: [], key: [1], using: .gnuTLS
            ).0
        }
        for name in ["../x.sql", "/x.sql", ".x.sql", "x.toml", "a\u{0}.sql"] {
            let grant = JoinGrant(chain: [], roots: [], bootstrap: [], schema: [.init(name: name, content: [])])
            #expect(throws: MalformedInput.self) { try read(grant) }
        }
        let offered = [JoinGrant.Setting(key: "db.path", value: "\"/etc/passwd\""), .init(key: "gossip.cluster_id", value: "7")]
        #expect(JoinGrant(chain: [], roots: [], bootstrap: [], offeredSettings: offered).settings.map(\.key) == ["gossip.cluster_id"])
        #expect(ConfigurationEntry(received: "gossip.cluster_id", toml: "7\n[[template]]\ncommand = \"x\"")?.value == "7")
        let files = JoinGrant.files([SchemaFile(path: "/b/z z.sql", text: ""), SchemaFile(path: "/a/tables", text: "")])
        #expect(files?.map(\.name) == ["0001-zz.sql", "0002-tables.sql"])
    }
}
