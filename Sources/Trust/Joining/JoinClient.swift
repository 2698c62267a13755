import PatinaProtocol

/// The joining host's side of the exchange: it finds a signer, verifies the cluster's CAs, and gets a certificate. It writes no files.
package struct JoinClient {
    package enum Limits {
        /// The timeout of an exchange. The first round is short, so that a dead member costs little.
        package static let firstAttempt = Duration.seconds(2)
        package static let attempt = Duration.seconds(8)
        /// The pause after a round is random within this range, so that hosts that start together spread out.
        package static let pauseMilliseconds = 300...1_200
        /// How long a new token may take to replicate to the members that answer.
        static let replication = Duration.seconds(5)
        /// The addresses of one host name that are tried.
        static let addresses = 8
    }

    /// Sends a request and returns the response. The server must have a certificate from `roots`, unless they are nil.
    package typealias Transport =
        @Sendable (_ request: [UInt8], _ server: Address, _ roots: [UInt8]?, _ timeout: Duration) async throws -> [UInt8]

    /// The cluster's CAs that follow from the token's pins, as PEM, and where to ask for a certificate.
    package struct Welcome {
        package let roots: [UInt8]
        package let signers: [Address]
        /// The encoded `RotationProof`s.
        package let rotations: [[UInt8]]
    }

    private let token: JoinToken
    private let servers: [HostAndPort]
    private let timeout: Duration
    private let transport: Transport
    private let machine: any TrustEnvironment
    private let crypto: any Cryptography
    private let started: Instant
    private var round = 0
    /// A member has accepted the token, so other servers' ignorance of it, or this host's clock, is not the cause of a failure.
    private var wasWelcomed = false
    /// The latest failure at each server, in the order of the first.
    private var failures: [(server: String, error: SetupError)] = []

    /// - Parameter servers: tried before those of the token.
    package init(
        _ token: JoinToken, servers: [HostAndPort], timeout: Duration, on machine: any TrustEnvironment, transport: @escaping Transport
    ) {
        (self.token, self.servers, self.timeout, self.transport) = (token, servers + token.servers, timeout, transport)
        (self.machine, crypto, started) = (machine, machine.crypto, machine.now)
    }

    /// Tries all members and signers until one grants a certificate, one refuses for good, or the time is up.
    ///
    /// - Parameters:
    ///   - key: the host's private key, as PEM.
    ///   - names: returns the names for the certificate, given the signer that is asked.
    ///   - checkCluster: throws if this host must not join the cluster. It runs before a single-use token is spent.
    ///   - objection: returns why a signer's grant is of no use, so that the next signer is asked.
    package mutating func join(
        key: [UInt8], names: (Address) throws -> [String], checkCluster: (Welcome) throws -> Void = { _ in },
        objection: (JoinGrant, _ signer: Address, _ timeout: Duration) async throws -> String? = { _, _, _ in nil }
    ) async throws -> (grant: JoinGrant, signer: Address) {
        var known: Welcome?
        while true {
            if known == nil { known = try await hello(member: nil) }
            if let welcome = known {
                wasWelcomed = true
                try checkCluster(welcome)
                var (wasBusy, obstacles) = (false, 0)
                for signer in welcome.signers where round == 0 || machine.now - started < timeout {
                    let own: [String]
                    do { own = try names(signer) } catch {
                        // This host may have no route to one signer, or may have taken over the address of a dead one.
                        obstacles += 1
                        guard obstacles < welcome.signers.count else { throw error }
                        note(SetupError("\(error)", code: .unavailable), at: signer.description)
                        continue
                    }
                    var request = try makeRequest(.join(key: crypto.publicKey(of: key), names: own))
                    request.signature = try crypto.signature(of: request.signedBytes, by: token.signingKey(using: crypto))
                    request.proof = try crypto.signature(of: request.signedBytes, by: key)
                    if case .granted(let grant)? = try await ask(signer, request, roots: welcome.roots) {
                        guard let reason = try await objection(grant, signer, attemptTimeout) else { return (grant, signer) }
                        note(SetupError(reason, code: .unavailable), at: signer.description)
                    }
                    wasBusy = wasBusy || failures.contains { $0.server == signer.description && $0.error.code == .overloaded }
                }
                // The signers or the CAs may have changed. Asking a busy signer again would only add to its load.
                if !wasBusy { known = nil }
            }
            if let error = finalError { throw error }
            try await machine.pause(for: .milliseconds(machine.randomNumber(in: Limits.pauseMilliseconds)))
            round += 1
        }
    }

    /// Asks each server once. Returns nil if none gave an authentic answer.
    package mutating func hello(member: PublicKeyID?) async throws -> Welcome? {
        // Each round starts at another server, because a member that is cut off may keep naming signers that are gone.
        let first = round % max(1, servers.count)
        for server in Array(servers[first...]) + servers[..<first] where round == 0 || machine.now - started < timeout {
            let addresses: [Address]
            do throws(SetupError) { addresses = try machine.addresses(of: server) } catch {
                note(SetupError(error.description, code: .unavailable), at: server.description)
                continue
            }
            for address in addresses.prefix(Limits.addresses) {
                let response = try await ask(address, makeRequest(.hello(member: member)), roots: nil)
                guard case .welcome(let offered, let rotations, let signers)? = response else { continue }
                // Anyone who has the token or its record can make the MAC, so only the pins verify the CAs.
                let trusted = RotationProof.roots(following: token.pins, by: rotations, using: crypto)
                let roots = crypto.certificates(pem: offered).filter { trusted.contains($0.key) }.flatMap(\.pem)
                guard !roots.isEmpty else {
                    note(SetupError("has a CA that does not follow from the token's", code: .joinTokenForeign), at: address.description)
                    continue
                }
                let named = signers.compactMap(\.literal)
                // A signer behind NAT may be reachable only at the address that the operator gave.
                let isGiven = server.literal == nil || !token.servers.contains(server)
                return Welcome(roots: roots, signers: isGiven && !named.contains(address) ? [address] + named : named, rotations: rotations)
            }
        }
        return nil
    }

    private var attemptTimeout: Duration {
        round == 0 ? Limits.firstAttempt : max(Limits.firstAttempt, min(Limits.attempt, timeout - (machine.now - started)))
    }

    private func makeRequest(_ step: JoinRequest.Step) throws -> JoinRequest {
        JoinRequest(tokenID: try token.id(using: crypto), nonce: machine.randomBytes(JoinRequest.nonceBytes), step: step)
    }

    /// Returns an authentic welcome or grant, throws an authentic final refusal, and notes anything else.
    private mutating func ask(_ server: Address, _ request: JoinRequest, roots: [UInt8]?) async throws(SetupError) -> JoinResponse? {
        let (response, isAuthentic): (JoinResponse, Bool)
        do {
            let bytes = try await transport(request.bytes, server, roots, attemptTimeout)
            (response, isAuthentic) = try JoinResponse.read(
                bytes, answering: request.bytes, key: token.responseKey(using: crypto), using: crypto)
        } catch {
            let isBusy = error as? EnrollmentError == .busy
            note(SetupError("\(error)", code: isBusy ? .overloaded : .unavailable), at: server.description)
            return nil
        }
        let failure: SetupError
        switch response {
        case .unknownToken(let roots):
            failure =
                roots.contains(where: token.pins.contains)
                ? SetupError("does not know the token", code: .joinTokenUnknown) : SetupError("has another CA", code: .joinTokenForeign)
        case .refused(let code, let text):
            let reason = machine.printable(text)
            if isAuthentic, code != .unavailable { throw SetupError(reason, code: code) }
            failure = SetupError(reason, code: .unavailable)
        case .welcome, .granted:
            if isAuthentic { return response }
            failure = SetupError("cannot prove that it belongs to the token's cluster", code: .joinTokenForeign)
        }
        note(failure, at: server.description)
        return nil
    }

    private mutating func note(_ error: SetupError, at server: String) {
        if let index = failures.firstIndex(where: { $0.server == server }) {
            failures[index].error = error
        } else {
            failures.append((server, error))
        }
    }

    /// Set once further rounds are pointless.
    private var finalError: SetupError? {
        let (codes, waited) = (wasWelcomed ? [] : failures.map(\.error.code), machine.now - started)
        let details = failures.map { "\($0.server): \($0.error)" }.joined(separator: "; ")
        let isLate = waited >= timeout
        let isDisowned = !codes.isEmpty && codes.allSatisfy { $0 == .joinTokenForeign || $0 == .joinTokenUnknown }
        let advice = "create a new one with `patina join-token create`"
        // The cluster deletes expired tokens in the end. This host's clock counts only when no member can judge the token.
        if !wasWelcomed, token.expires <= UInt64(clamping: machine.unixTime), isDisowned || isLate {
            let end = minuteText(unixTime: Int(clamping: token.expires))
            return SetupError("the join token expired at \(end): \(advice)", code: .joinTokenExpired)
        }
        if codes.contains(.joinTokenUnknown), isLate || (isDisowned && waited >= Limits.replication) {
            return SetupError("the cluster does not know the join token (\(details)): \(advice)", code: .joinTokenUnknown)
        }
        if codes.contains(.joinTokenForeign), !codes.contains(.joinTokenUnknown), isLate || isDisowned {
            return SetupError("the join token is for another cluster (\(details)): \(advice)", code: .joinTokenForeign)
        }
        guard isLate else { return nil }
        return SetupError(
            "no signer issued a certificate within \(timeout.components.seconds) s (\(details)). If these hosts are gone, name another "
                + "member with --server, or create a new token",
            code: failures.contains { $0.error.code == .overloaded } ? .overloaded : .unavailable)
    }
}
