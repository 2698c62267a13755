import PatinaHost
import PatinaProtocol
import PatinaStore
import Synchronization

/// What joining needs from a member's certificates.
protocol JoinIssuer: Sendable {
    /// The CAs that are trusted now, as PEM.
    var roots: [UInt8] { get }
    /// The keys of the roots, those that signers use first.
    var rootKeys: [PublicKeyID] { get }
    var isSigner: Bool { get }
    func isRevoked(_ key: PublicKeyID) -> Bool
    /// Whether the key is in the admission register.
    func isAdmitted(_ key: PublicKeyID) async throws(StoreError) -> Bool
    /// The names of the permanent hosts that may have run while this one was down; empty once it has caught up with a peer.
    func awaitedPeers() async throws(StoreError) -> [String]
    /// The gossip addresses of the signers, live ones first.
    func signerAddresses() async -> [Address]
    /// Returns the certificate and its intermediate CA, as PEM.
    func issueChain(publicKey: [UInt8], hosts: [String]) async throws -> [UInt8]
}

/// Creates join tokens, and answers the hosts that use them (`Sources/Trust/ca-protocol.md`). The enrollment channel limits their rate.
package final class JoinService: Sendable {
    enum Limits {
        /// The most tokens that the cluster keeps.
        static let tokens = 4_096
        /// How many seconds after its expiry a token is still listed.
        static let retention = 86_400
        /// The members that a token, or the bootstrap list of a new host, names.
        static let members = 5
        /// How long a host that knows no signer waits to learn of one, and how often it looks.
        static let (signerWait, signerPoll) = (Duration.seconds(3), Duration.milliseconds(50))
    }

    /// What a joining host gets besides its certificate. The schema is nil if its files are unreadable.
    package typealias Offer = @Sendable () -> (settings: [JoinGrant.Setting], schema: [SchemaFile]?)
    package typealias Observer = @Sendable (_ admitted: PublicKeyID, _ tokenID: String) -> Void

    let node: any TrustHost
    private let crypto: any Cryptography
    private let issuer: any JoinIssuer
    private let settings: CertificateService.Settings
    private let offer: Offer
    private let observer: Observer?
    /// The key that has claimed each single-use token. It closes the gap between reading the records and writing the use.
    private let claims = Mutex<[String: [UInt8]]>([:])

    init(
        _ node: any TrustHost, issuer: any JoinIssuer, _ settings: CertificateService.Settings, offer: @escaping Offer,
        observer: Observer? = nil
    ) {
        (self.node, crypto, self.issuer) = (node, node.crypto, issuer)
        (self.settings, self.offer, self.observer) = (settings, offer, observer)
    }

    package var now: Int { node.unixTime }

    // MARK: Managing tokens

    package func tokens() async throws(StoreError) -> [JoinTokenRecord] { try await JoinTokenRecord.all(at: node) }

    /// Returns the revoked token and the changes that revoke it.
    package func revocation(ofToken id: String) async throws -> (record: JoinTokenRecord, changes: [ClusterRecordChange]) {
        // The argument is not quoted, because it may be a damaged token.
        guard var token = try await tokens().first(where: { $0.id == id.lowercased() }) else {
            throw SetupError("there is no such join token: `patina join-token list` shows their IDs", code: .notFound)
        }
        token.isRevoked = true
        return (token, [.put(ClusterRecord(kind: .joinTokenRevocation, key: token.id, value: []))])
    }

    /// Returns a new token and the changes that store it. They also delete the tokens that expired long ago, unless the
    /// clock is in doubt.
    ///
    /// - Parameter servers: addresses to try before those of the members.
    package func makeToken(
        _ options: JoinToken.Options, seconds: Int, servers: [HostAndPort]
    ) async throws -> (token: JoinToken, record: JoinTokenRecord, changes: [ClusterRecordChange]) {
        let (signers, members) = (await awaitSigners(), await node.members())
        guard issuer.isSigner || !signers.isEmpty else {
            guard await node.hasCaughtUp() else {
                throw SetupError("this host has not caught up, and knows no signer yet: retry when it is ready", code: .unavailable)
            }
            throw SetupError("the cluster has no signer: run `patina ca add-signer` as root on the host with the CA key")
        }
        guard issuer.isSigner || !options.contains(.singleUse) else {
            throw SetupError("only the signer that creates a single-use token accepts it: run this on a signer (see `patina ca status`)")
        }
        let own = members.first { $0.record.actor == node.actor }
        let known = options.contains(.singleUse) ? own.map { [$0.record.address] } ?? [] : contacts(members, signers: signers)
        let (created, all) = (now, try await JoinTokenRecord.all(at: node))
        let old = all.filter { $0.expires + Limits.retention < created }
        guard all.count - old.count < Limits.tokens else {
            throw SetupError("the cluster has \(Limits.tokens) join tokens: use a reusable one, or a shorter --ttl", code: .limitExceeded)
        }
        let token = JoinToken(
            options: options, expires: UInt64(clamping: created + seconds), pins: Array(issuer.rootKeys.prefix(JoinToken.pinLimit)),
            secret: node.randomBytes(JoinToken.secretBytes),
            servers: Array((servers + known.map { HostAndPort($0) }).prefix(JoinToken.serverLimit)))
        let record = JoinTokenRecord(
            id: try token.id(using: crypto), options: options, created: created, expires: created + seconds, issuer: node.actor,
            issuerName: settings.name,
            publicKey: try token.publicKey(using: crypto), responseKey: token.responseKey(using: crypto))
        var changes = [ClusterRecordChange.put(record.record)]
        func lifetime(_ token: JoinTokenRecord) -> Duration { .seconds(token.expires - token.created + Limits.retention) }
        let trusted = try await node.longestTrustedLifetime(among: old.map(lifetime)) ?? .zero
        for token in old where lifetime(token) <= trusted {
            changes.append(.delete(.joinToken, key: token.id))
            if token.isRevoked { changes.append(.delete(.joinTokenRevocation, key: token.id)) }
            if token.usedBy != nil { changes.append(.delete(.joinTokenUse, key: token.id)) }
        }
        return (token, record, changes)
    }

    /// A host that has just joined may not have received or read the signers' statements yet.
    private func awaitSigners() async -> [Address] {
        let deadline = node.now + Limits.signerWait
        while true {
            let signers = await issuer.signerAddresses()
            guard signers.isEmpty, !issuer.isSigner, node.now < deadline, await node.sleep(for: Limits.signerPoll) else { return signers }
        }
    }

    /// Live members that are likely to stay: this host if it signs, the other signers, and then any others.
    private func contacts(_ members: [Member], signers: [Address]) -> [Address] {
        func rank(_ member: Member) -> Int {
            if member.record.actor == node.actor { return issuer.isSigner ? 0 : 2 }
            return signers.contains(member.record.address) ? 1 : 3
        }
        let lasting = members.filter { $0.state.isPresent && (!$0.attributes.isEphemeral || rank($0) < 3) }
        return lasting.shuffled(using: node).sorted { rank($0) < rank($1) }.prefix(Limits.members).map(\.record.address)
    }

    // MARK: Answering

    func answer(_ bytes: [UInt8], from remote: Address) async -> [UInt8] {
        var token: JoinTokenRecord?
        var response: JoinResponse
        do {
            let request = try JoinRequest(bytes: bytes)
            // They are read first, because the node may catch up after the tokens were read.
            let (awaited, availability) =
                node.mutant == .removedSignerAdmits ? ([], HostView()) : (try await issuer.awaitedPeers(), node.availability)
            let all = try await JoinTokenRecord.all(at: node)
            let ids = all.map(\.id)
            claims.withLock { claims in if claims.count > Limits.tokens { claims = claims.filter { ids.contains($0.key) } } }
            token = ids.firstIndex(of: request.tokenID).map { all[$0] }
            response = .unknownToken(roots: issuer.rootKeys)
            if let token { response = try await answer(request, token, availability, awaiting: awaited, from: remote) }
        } catch let error as MalformedInput {
            response = .refused(.badRequest, reason: "the request to join is invalid: \(error)")
        } catch let rejection as ChainRejection {
            // Trying again would not help, and a single-use token is still unused.
            response = .refused(.badRequest, reason: "the signer cannot issue a certificate for this host, because \(rejection)")
        } catch let error as SetupError {
            response = .refused(error.code, reason: error.description)
        } catch {
            response = .refused(.unavailable, reason: "\(error)")
        }
        if let token, case .refused(let code, _) = response {
            node.log(.notice, "refused a joining host", metadata: ["from": remote.host, "token": token.id, "cause": code.rawValue])
        }
        return response.bytes(answering: bytes, key: token?.responseKey, using: crypto)
    }

    private func answer(
        _ request: JoinRequest, _ token: JoinTokenRecord, _ availability: HostView, awaiting peers: [String], from remote: Address
    ) async throws -> JoinResponse {
        // With this code, the joining host goes on to the next member.
        guard availability.removal == nil else {
            throw SetupError("\(settings.name) was removed from the cluster", code: .unavailable)
        }
        let isSingleUse = token.options.contains(.singleUse)
        switch request.step {
        case .hello(let member?):
            guard !issuer.isRevoked(member) else { throw SetupError("this host was removed from the cluster", code: .hostRemoved) }
            return try await welcome(signers: [])
        case .hello(nil):
            try demandValid(token, for: nil)
            let members = await node.members()
            var signers = await issuer.signerAddresses()
            if isSingleUse { signers = members.filter { $0.record.actor == token.issuer }.map(\.record.address) }
            // Any member can tell another host that the token is used, also while its signer is down.
            let decides = isSingleUse ? token.usedBy != nil : issuer.isSigner
            if decides, let own = members.first(where: { $0.record.actor == node.actor })?.record.address {
                signers = [own] + signers.filter { $0 != own }
            }
            guard !signers.isEmpty else {
                let missing = isSingleUse ? "\(token.issuerName), which alone accepts this single-use token" : "a signer"
                throw SetupError("the cluster does not have \(missing): see `patina ca status`", code: .unavailable)
            }
            return try await welcome(signers: signers)
        case .join(let publicKey, let names):
            guard crypto.verifies(request.signature, of: request.signedBytes, publicKey: token.publicKey),
                crypto.verifies(request.proof, of: request.signedBytes, publicKey: publicKey),
                let key = crypto.id(ofPublicKey: publicKey)
            else { throw SetupError("the request is not signed by both the token and the host's key", code: .unauthenticated) }
            try demandValid(token, for: key.bytes)
            guard !issuer.isRevoked(key) else { throw SetupError("this host's key is revoked", code: .hostRemoved) }
            guard issuer.isSigner, !isSingleUse || token.issuer == node.actor else {
                throw SetupError("\(settings.name) is not a signer for this token", code: .unavailable)
            }
            if !availability.mayAdmit || !peers.isEmpty { try await demandKnown(key, awaiting: peers) }
            if isSingleUse, token.usedBy == nil {
                try await node.requireClusterRecords()
                // A database that was restored under the same actor ID may lack the use.
                guard await node.hasCaughtUp() else {
                    throw SetupError("the signer is not ready, so it cannot tell whether the single-use token is used", code: .unavailable)
                }
            }
            let revocations = try await node.clusterRecords(of: .revocation)
            let chain = try await issuer.issueChain(publicKey: publicKey, hosts: names)
            if isSingleUse, token.usedBy == nil { try await consume(token, by: key.bytes) }
            let metadata: [String: String] = [
                "from": remote.host, "token": token.id, "key": "\(key)", "names": names.joined(separator: ","),
            ]
            node.log(.notice, "issued a certificate to a joining host", metadata: metadata)
            observer?(key, token.id)
            return .granted(await grant(chain, revocations))
        }
    }

    /// A signer that has not caught up may have missed its own removal or the token's revocation, so it admits no new key.
    private func demandKnown(_ key: PublicKeyID, awaiting peers: [String]) async throws {
        if try await issuer.isAdmitted(key) { return }
        // A former member whose admission has expired is not new either.
        let hosts = await node.register()?.hosts ?? []
        if hosts.contains(where: { $0.keysInUse.contains(key) }) { return }
        throw SetupError("\(settings.name) " + CertificateService.admitsNobody(awaiting: peers.map(node.printable)), code: .unavailable)
    }

    private func welcome(signers: [Address]) async throws(StoreError) -> JoinResponse {
        // The roots are read first, because a root's proof is stored no later than other members learn of the root.
        let roots = issuer.roots
        let rotations = try await node.clusterRecords(of: .rotationProof).map(\.value)
        return .welcome(roots: roots, rotations: rotations, signers: signers.map { HostAndPort($0) })
    }

    /// - Parameter key: the ID of the host's key, once it is known. The host that used a single-use token may repeat its request.
    private func demandValid(_ token: JoinTokenRecord, for key: [UInt8]?) throws(SetupError) {
        guard !token.isRevoked else { throw Self.refusal(token, "was revoked", .joinTokenRevoked) }
        if let key, let used = token.usedBy, used != key { throw Self.used(token) }
        guard token.expires > now else {
            throw Self.refusal(token, "expired at \(minuteText(unixTime: token.expires))", .joinTokenExpired)
        }
    }

    /// The certificate leaves this host only after the use is on its disk.
    private func consume(_ token: JoinTokenRecord, by key: [UInt8]) async throws {
        let id = token.id
        // The node may have caught up since it read the token.
        let stored = try await node.clusterRecords(of: .joinTokenUse).first { $0.key == id }?.value
        let claimant = claims.withLock { claims in
            claims[id] = stored ?? claims[id] ?? key
            return claims[id]
        }
        guard claimant == key else { throw Self.used(token) }
        try await node.changeClusterRecords([.put(ClusterRecord(kind: .joinTokenUse, key: id, value: key))])
    }

    private static func used(_ token: JoinTokenRecord) -> SetupError { refusal(token, "was already used by another host", .joinTokenUsed) }

    private static func refusal(_ token: JoinTokenRecord, _ cause: String, _ code: ErrorCode) -> SetupError {
        SetupError("the join token \(token.id) \(cause): create a new one with `patina join-token create`", code: code)
    }

    private func grant(_ chain: [UInt8], _ revocations: [ClusterRecord]) async -> JoinGrant {
        let live = contacts(await node.members(), signers: await issuer.signerAddresses()).map { HostAndPort($0) }
        // A DNS name stays valid when hosts are replaced.
        let names = settings.bootstrap.compactMap { HostAndPort($0) }.filter { $0.literal == nil }
        let (shared, schema) = offer()
        var grant = JoinGrant(
            chain: chain, roots: issuer.roots, bootstrap: live + names, offeredSettings: shared, schema: schema.flatMap(JoinGrant.files))
        func fits() -> Bool { JoinResponse.granted(grant).bytes(answering: [], key: [], using: crypto).count <= JoinResponse.byteLimit }
        if !fits() { grant.schema = nil }
        grant.revocations = revocations
        // Only some of a signer's records would lack exemptions, and so bar members.
        if !fits() { grant.revocations = [] }
        return grant
    }
}

extension JoinGrant {
    /// Names the files so that one folder holds them in the same order. Returns nil if there are too many.
    static func files(_ schema: [SchemaFile]) -> [File]? {
        guard schema.count <= fileLimit else { return nil }
        var names = schema.map { String($0.path.split(separator: "/").last ?? "") }
        if !names.allSatisfy(isFileName) || !zip(names, names.dropFirst()).allSatisfy({ $0 < $1 }) {
            names = names.enumerated().map { index, name in
                let stem = String(decoding: name.utf8.filter(isFileNameByte).prefix(100), as: UTF8.self)
                return "\(String(10_001 + index).dropFirst())-\(stem)\(stem.hasSuffix(".sql") ? "" : ".sql")"
            }
        }
        return zip(names, schema).map { File(name: $0, content: Array($1.text.utf8)) }
    }
}

extension CertificateService: JoinIssuer {
    var rootKeys: [PublicKeyID] {
        let view = view
        let used = view.ca.roots.filter(view.ca.manages) + view.certificates.compactMap { $0.path?.root }
        var seen = Set<PublicKeyID>()
        return (used + view.ca.roots).map(\.key).filter { seen.insert($0).inserted }
    }

    func isRevoked(_ key: PublicKeyID) -> Bool { revocations.contains(key) }

    func issueChain(publicKey: [UInt8], hosts: [String]) async throws -> [UInt8] { try await issue(publicKey: publicKey, hosts: hosts) }

    /// Answers joining hosts from `start` until `stop`.
    package func serveJoining(offer: @escaping JoinService.Offer, observer: JoinService.Observer? = nil) -> JoinService {
        let service = JoinService(node, issuer: self, settings, offer: offer, observer: observer)
        serve(.join) { body, remote in await service.answer(body, from: remote) }
        return service
    }
}
