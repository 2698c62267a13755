import PatinaJSON
import PatinaProtocol

/// Finds out whether members accept a host's credentials, by sending a request that only members may send. It needs no join token.
package struct MembershipProbe {
    enum Limits {
        /// The members of one list that are asked.
        static let members = 16
        /// How often a member that is at its rate limit is asked.
        static let busyAttempts = 10
    }

    package enum Answer {
        /// With the answer to the request: whether one of its keys is revoked.
        case accepted(isRevoked: Bool)
        /// `key` is the member's own.
        case refused(String, key: PublicKeyID)
        /// The host does not accept the member's certificate.
        case untrusted(String)
        case unanswered(String)
    }

    let machine: any TrustEnvironment
    /// Sends a request with the credentials, which asks whether one of these keys is revoked.
    package let send: (_ member: Address, _ keys: [PublicKeyID]) async -> Answer

    package func ask(_ member: Address) async -> Answer { await send(member, []) }

    /// Why newly issued credentials are of no use; nil if a member accepts them. A signer may not know that it was removed, so its own
    /// answer counts only if no other member gives one.
    package func objection(toGrantOf signer: Address, members: [Address]) async -> String? {
        var refusal: String?
        for member in members.filter({ $0 != signer }).shuffled(using: machine) {
            switch await ask(member) {
            case .accepted: return nil
            case .refused(let reason, let key):
                // An old token may name a host that has been removed since.
                if case .accepted(isRevoked: true) = await send(signer, [key]) { continue }
                refusal = "\(member) refuses the certificate that this signer issued: \(reason)"
            case .untrusted, .unanswered: break
            }
        }
        if let refusal { return refusal }
        switch await ask(signer) {
        case .accepted: return nil
        case .refused(let reason, _), .untrusted(let reason), .unanswered(let reason):
            return "no member has confirmed the certificate that this signer issued: \(reason)"
        }
    }

    /// The distinct addresses of the hosts whose names resolve. Blocks.
    package static func addresses(of hosts: [HostAndPort], on machine: any TrustEnvironment) -> [Address] {
        var seen = Set<Address>()
        let all = hosts.prefix(Limits.members).flatMap { (try? machine.addresses(of: $0)) ?? [] }
        return Array(all.filter { seen.insert($0).inserted }.prefix(Limits.members))
    }
}

extension MembershipProbe {
    /// - Parameter transport: sends a request with the credentials.
    package init(on machine: any TrustEnvironment, transport: @escaping ([UInt8], Address) async throws(EnrollmentError) -> PeerResponse) {
        self.init(machine: machine) { member, keys in
            let request = EnrollmentKind.revoked.request(JSONValue.members(("keys", .array(keys.map { .string("\($0)") }))).json())
            for _ in 0..<Limits.busyAttempts {
                do throws(EnrollmentError) {
                    return Self.answer(in: try await transport(request, member), machine)
                } catch {
                    if case .untrusted = error { return .untrusted("\(error)") }
                    guard error == .busy else { return .unanswered("\(error)") }
                }
                try? await machine.pause(for: .milliseconds(machine.randomNumber(in: JoinClient.Limits.pauseMilliseconds)))
            }
            return .unanswered("\(EnrollmentError.busy)")
        }
    }

    private static func answer(in response: PeerResponse, _ machine: any TrustEnvironment) -> Answer {
        let json = try? JSONValue(json: response.bytes)
        if case .boolean(let isRevoked)? = json?["revoked"] { return .accepted(isRevoked: isRevoked) }
        guard let reason = json?["error"]?.string else { return .unanswered("its response is invalid") }
        let text = machine.printable(String(reason.prefix(500)))
        // A removed host refuses every client, which says nothing about these credentials.
        if case .boolean(true)? = json?["server_removed"] { return .unanswered(text) }
        return .refused(text, key: response.key)
    }
}
