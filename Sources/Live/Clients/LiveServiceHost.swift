import Glibc
import PatinaIO
import PatinaJSON
import PatinaProtocol
import PatinaSim

/// The applications on one host of a live run. They register with its agent, answer its probes and renew their TTL checks, with the same
/// intervals as simulated ones. They outlive the agent's processes.
actor LiveServiceHost {
    private final class Instance {
        /// Nil unless it is registered.
        var check: ServiceAction.Check?
        var isDrained = false
        /// A failure without a firing was drawn by `random-service`.
        var failures: [(firing: Int?, hangs: Bool)] = []
        let backend: ServiceBackend

        init(_ backend: ServiceBackend) { self.backend = backend }
    }

    private static let renewal = Duration.seconds(1)

    private let node: Int
    private let addresses: LoopbackPlan
    private let agent: ConsulRequests
    private let isAgentResponsive: @Sendable () async -> Bool
    private var instances: [String: Instance] = [:]
    /// The firings that have made a backend fail while a running agent had a check for it.
    private(set) var effectiveFailures: Set<Int> = []

    init(node: Int, addresses: LoopbackPlan, isAgentResponsive: @escaping @Sendable () async -> Bool) {
        (self.node, self.addresses, self.isAgentResponsive) = (node, addresses, isAgentResponsive)
        agent = ConsulRequests(address: addresses.consul(node))
    }

    /// Keeps the working instances healthy until the task is cancelled.
    func run() async throws {
        while true {
            try await Task.sleep(for: Self.renewal)
            await noteFailures()
            for (name, instance) in instances where instance.failures.isEmpty {
                instance.backend.acceptProbes()
                // The agent may be down.
                if instance.check == .ttl { try? await agent.renewCheck(of: name) }
            }
        }
    }

    func perform(_ action: ServiceAction, firing: Int, isEnd: Bool) async throws {
        switch action.change {
        case .register(let check): for name in action.services { try await register(name, with: check) }
        case .deregister: try await request(for: action.services) { try await deregister($0) }
        case .drain: try await request(for: action.services) { try await drain($0, !isEnd) }
        case .fail(let hangs): for name in action.services { try setFailure(of: name, firing: firing, hangs: isEnd ? nil : hangs) }
        case .random(let seed):
            var random = Random(seed: seed).fork("node", UInt64(node))
            if let name = random.element(of: action.services) { try await change(name, &random) }
        }
        await noteFailures()
    }

    func perform(_ operation: WorkloadRequest.Operation) async throws {
        switch operation {
        case .put(let key, let value): try await agent.write(value, to: key)
        case .delete(let key): try await agent.write(nil, to: key)
        case .register(let service, let check): try await register(service, with: check)
        case .deregister(let service): try await deregister(service)
        }
        await noteFailures()
    }

    /// Asks the agent, because a new machine has lost what was registered on the old one.
    private func noteFailures() async {
        for (name, instance) in instances {
            let firings = instance.failures.compactMap(\.firing)
            guard !effectiveFailures.isSuperset(of: firings), await isAgentResponsive() else { continue }
            if (try? await agent.hasCheck(for: name)) == true { effectiveFailures.formUnion(firings) }
        }
    }

    /// Sends a request for every service, and fails only if all of them do.
    private func request(for services: [String], _ send: (String) async throws -> Void) async throws {
        var errors: [any Error] = []
        for name in services { do { try await send(name) } catch { errors.append(error) } }
        if errors.count == services.count, let error = errors.first { throw error }
    }

    private func instance(_ name: String) throws -> Instance {
        if let known = instances[name] { return known }
        let instance = Instance(try ServiceBackend(on: addresses.backends(node)))
        instances[name] = instance
        return instance
    }

    private func register(_ name: String, with check: ServiceAction.Check) async throws {
        let instance = try instance(name)
        try await agent.register(check.definition(of: name, probing: instance.backend.address.description).json())
        instance.check = check
    }

    private func deregister(_ name: String) async throws {
        try await agent.deregister(name)
        instances[name]?.check = nil
        instances[name]?.isDrained = false
    }

    private func drain(_ name: String, _ isDrained: Bool) async throws {
        try await agent.drain(name, isDrained)
        instances[name]?.isDrained = isDrained
    }

    /// - Parameter hangs: nil ends the failure.
    private func setFailure(of name: String, firing: Int?, hangs: Bool?) throws {
        let instance = try instance(name)
        instance.failures.removeAll { $0.firing == firing }
        if let hangs { instance.failures.append((firing, hangs)) }
        try instance.backend.enter(instance.failures.isEmpty ? .working : instance.failures.contains { $0.hangs } ? .hanging : .refusing)
    }

    /// Takes a step of a deployment, with the simulator's odds.
    private func change(_ name: String, _ random: inout Random) async throws {
        let (instance, check) = (try instance(name), [ServiceAction.Check.tcp, .tcp, .ttl, .none][random.below(4)])
        guard instance.check != nil else { return try await register(name, with: check) }
        let isFailing = instance.failures.contains { $0.firing == nil }
        switch random.below(8) {
        case 0..<3 where instance.isDrained || isFailing: try await deregister(name)
        case 0..<6 where instance.isDrained: try await drain(name, false)
        case _ where isFailing: try setFailure(of: name, firing: nil, hangs: nil)
        case 0: try await drain(name, true)
        case 1, 2: try setFailure(of: name, firing: nil, hangs: random.below(3) == 0)
        case 3: try await deregister(name)
        default: try await register(name, with: check)
        }
    }
}

/// The socket that an instance's TCP check probes.
private final class ServiceBackend {
    enum State { case working, refusing, hanging }

    private(set) var address: Address
    private var listener: CInt?

    /// - Parameter host: its port is 0, so that the system chooses one.
    init(on host: Address) throws(SystemError) {
        address = host
        try enter(.working)
    }

    deinit { if let listener { close(listener) } }

    func enter(_ state: State) throws(SystemError) {
        if let old = listener.take() { close(old) }
        guard state != .refusing else { return }
        let descriptor = try Sockets.listen(on: address)
        listener = descriptor
        address = try Sockets.localAddress(of: descriptor)
        guard state == .hanging else { return }
        // One connection fills the shortest accept queue, and the kernel then ignores further attempts.
        _ = listen(descriptor, 0)
        close(try Sockets.startConnecting(to: address))
    }

    /// The kernel has already answered the probes. This only empties its queue.
    func acceptProbes() {
        while let listener, case let connection = accept(listener, nil, nil), connection >= 0 { close(connection) }
    }
}
