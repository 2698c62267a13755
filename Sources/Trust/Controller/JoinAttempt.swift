import PatinaProtocol
import PatinaTasks

/// Runs the requests of `patina init join` deterministically, on a machine that has no host yet.
package final class JoinAttempt {
    package typealias Outcome = Result<(grant: JoinGrant, signer: Address), SetupError>

    private let machine: ControlledMachine
    private let completion: TaskScheduler.Box<(Outcome) -> Void>

    /// - Parameters:
    ///   - key: the host's private key.
    ///   - wake: asks for a call of `wake()` at this time.
    package init(
        _ driver: any EnrollmentDriver, token: JoinToken, key: [UInt8], address: Address, timeout: Duration, crypto: any Cryptography,
        random: Random, wake: @escaping (Instant) -> Void, then completion: @escaping (Outcome) -> Void
    ) {
        machine = ControlledMachine(network: driver, crypto: crypto, random: random)
        self.completion = TaskScheduler.Box(completion)
        machine.tasks.begin(now: { driver.now }, wake: wake)
        machine.tasks.start { [machine, completion = self.completion] in
            let outcome: Outcome
            do { outcome = .success(try await Self.join(token, key: key, address: address, timeout: timeout, on: machine)) } catch {
                outcome = .failure(error as? SetupError ?? SetupError("\(error)"))
            }
            machine.tasks.end()
            let report = completion.value.take()
            report?(outcome)
        }
    }

    package func wake() { machine.tasks.wake() }

    /// Gives up, without calling the completion.
    package func end() {
        completion.value = nil
        machine.tasks.end()
    }

    private static func join(
        _ token: JoinToken, key: [UInt8], address: Address, timeout: Duration, on machine: ControlledMachine
    ) async throws -> (grant: JoinGrant, signer: Address) {
        let crypto = machine.crypto
        var client = JoinClient(token, servers: [], timeout: timeout, on: machine) { request, server, roots, timeout in
            let identity = EnrollmentIdentity.anonymous(roots: roots.map(crypto.certificates(pem:)))
            return try await machine.send(EnrollmentKind.join.request(request), to: server, as: identity, timeout: timeout).bytes
        }
        return try await client.join(key: key) { _ in
            [address.host]
        } objection: { grant, signer, timeout in
            let (chain, roots) = (crypto.certificates(pem: grant.chain), crypto.certificates(pem: grant.roots))
            if let problem = crypto.dateProblem(of: chain, roots: roots, now: machine.unixTime) { throw SetupError(problem) }
            let probe = MembershipProbe(on: machine) { request, member throws(EnrollmentError) in
                try await machine.send(request, to: member, as: .newcomer(chain: chain, roots: roots), timeout: timeout)
            }
            let members = MembershipProbe.addresses(of: token.servers, on: machine).filter { $0 != address }
            return await probe.objection(toGrantOf: signer, members: members)
        }
    }
}
