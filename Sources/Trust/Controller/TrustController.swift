import PatinaHost
import PatinaJSON
import PatinaProtocol
import PatinaTasks

/// Runs a `CertificateService`, a `JoinService` and the operator's commands as a controller of a host, one task at a time.
///
/// The simulator uses it. An agent runs the same code on other threads, so that signatures do not hold up the node's loop. No completion is
/// called after the process has ended.
package final class TrustController: Controller {
    /// A host is a name, an address or an actor ID.
    package enum Command: Sendable {
        case status
        /// Nil means this host, and the cluster's lifetime.
        case addSigner(host: String?, lifetime: CertificateLifetime?)
        case removeSigner(host: String, isForced: Bool)
        case rotate(isForced: Bool, locksOutAbsent: Bool, timeout: Duration)
        case removeHost(String, isForced: Bool)
        case revokeToken(id: String)
    }

    private let host: ControlledTrustHost
    private let service: CertificateService
    private let joining: JoinService
    private let rootKeys: any RootKeyStorage

    package init(
        _ driver: any TrustDriver, actor: ActorID, name: String, bootstrap: [Address], crypto: any Cryptography,
        storage: any CertificateStorage, rootKeys: any RootKeyStorage, random: Random, mutant: TrustMutant?
    ) {
        let host = ControlledTrustHost(driver, actor: actor, crypto: crypto, random: random, mutant: mutant)
        (self.host, self.rootKeys) = (host, rootKeys)
        service = CertificateService(host, store: storage, settings: .init(name: name, bootstrap: bootstrap.map(\.description)))
        joining = service.serveJoining(offer: { ([], []) }, observer: { host.onAdmission($0, $1) })
    }

    /// Whether it takes requests and commands.
    package var isRunning: Bool { host.context != nil }
    package var isSigner: Bool { service.isSigner }
    package var ca: ClusterCA { service.view.ca }

    /// Called when this signer grants a request to join.
    package var onAdmission: (_ key: PublicKeyID, _ tokenID: String) -> Void {
        get { host.onAdmission }
        set { host.onAdmission = newValue }
    }

    package func handle(_ input: ControllerInput, in context: any ControllerContext) {
        switch input {
        case .started:
            host.begin(self, in: context)
            run { [service] in
                await service.start {}
            } then: { _ in
            }
        case .review: recordsChanged()
        case .timer: host.tasks.wake()
        default: break
        }
    }

    package func symptoms(in context: any ControllerContext) -> [Symptom] { service.symptoms }

    /// Call after a commit that may have changed the records of the kind `ca`.
    package func recordsChanged() { host.publishStatements() }

    /// Call when the process ends. No task survives that.
    package func end() { host.end { service.stop() } }

    /// Answers an enrollment request.
    package func answer(_ request: [UInt8], from remote: Address, client: ClientStanding, then completion: @escaping ([UInt8]) -> Void) {
        run { [host] in
            await host.server?(request, remote, client)
        } then: {
            if case .success(let response?) = $0 { completion(response) }
        }
    }

    // MARK: Commands

    package func perform(_ command: Command, then completion: @escaping (Result<JSONValue, CAError>) -> Void) {
        run { [host, service, joining, rootKeys] () -> JSONValue in
            let client = CAClient(DirectChannel(service: service), on: host)
            switch command {
            case .status: return try await client.status()
            case .addSigner(let name, let lifetime):
                return try await client.addSigner(name, keyFile: rootKeys.keyFile, lifetime: lifetime) { try rootKeys.readKey(for: $0) }
            case .removeSigner(let name, let isForced): return try await client.removeSigner(name, isForced: isForced)
            case .rotate(let isForced, let locksOutAbsent, let timeout):
                var rotation = CARotation(client, files: rootKeys)
                (rotation.isForced, rotation.locksOutAbsent, rotation.timeout) = (isForced, locksOutAbsent, timeout)
                rotation.report = { host.log(.info, $0) }
                return try await rotation.run()
            case .removeHost(let name, let isForced):
                return try await Self.remove(.init(name: name, actor: ActorID(name), isForced: isForced), at: host, service)
            case .revokeToken(let id):
                try host.requireMembership()
                return try await host.commit(joining.revocation(ofToken: id).changes)
            }
        } then: {
            completion($0)
        }
    }

    package func createToken(_ options: JoinToken.Options, seconds: Int, then completion: @escaping (Result<JoinToken, CAError>) -> Void) {
        run { [host, joining] () -> JoinToken in
            try host.requireMembership()
            let made = try await joining.makeToken(options, seconds: seconds, servers: [])
            _ = try await host.commit(made.changes)
            return made.token
        } then: {
            completion($0)
        }
    }

    private static func remove(_ request: RemovalPlan.Request, at host: ControlledTrustHost, _ ca: CertificateService) async throws
        -> JSONValue
    {
        let admissions = try await ca.admissions()
        guard let directory = host.directory() else { throw CancellationError() }
        let cluster = RemovalPlan.Cluster(
            actor: host.actor, directory: directory, writers: [], removals: try host.clusterRecords(of: .removal),
            revocations: RevocationList(try host.clusterRecords(of: .revocation)), wasRemoved: host.availability.removal != nil)
        let decision: RemovalDecision
        do { decision = try RemovalDecision(request, cluster: cluster, ca: ca, admissions: admissions, on: host) } catch {
            throw CAError(error.text)
        }
        let fields: [(String, JSONValue)] = [
            ("actor", decision.plan.host.map { .string("\($0.actor)") } ?? .null),
            ("revoked", .array(decision.plan.revoked.map { .string("\($0)") })), ("revoked_signer", .boolean(decision.revokesSigner)),
        ]
        return try await host.commit(decision.changes, answering: fields)
    }

    private func run<Value: Sendable>(
        _ body: @escaping @Sendable () async throws -> Value, then completion: @escaping (Result<Value, CAError>) -> Void
    ) {
        guard isRunning else { return }
        let completion = TaskScheduler.Box(completion)
        host.start { [host] in
            let result: Result<Value, CAError>
            do { result = .success(try await body()) } catch { result = .failure(CAError("\(error)")) }
            if host.context != nil { completion.value?(result) }
        }
    }
}

/// Connects a command to a service in the same process.
private struct DirectChannel: CAChannel {
    let service: CertificateService

    func send(_ request: CARequest, _ arguments: JSONValue) async throws -> JSONValue {
        if request.needsMember { try service.node.requireMembership() }
        do { return try await service.answer(request, arguments) } catch { throw CAError("\(error)") }
    }

    func isDisconnection(_ error: any Error) -> Bool { false }
}

extension TrustHost {
    fileprivate func requireMembership() throws(CAError) { if availability.removal != nil { throw .hostWasRemoved } }
}
