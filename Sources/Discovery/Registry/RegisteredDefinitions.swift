import PatinaCore
import Synchronization

/// The full definitions of this host's services and checks, readable from any thread. The Consul API needs them because the tables store
/// only some of their fields.
public final class RegisteredDefinitions: Sendable {
    private struct Contents {
        var services: BytewiseDictionary<ServiceDefinition> = [:]
        var checks: BytewiseDictionary<CheckDefinition> = [:]
        var outputs: BytewiseDictionary<String> = [:]
    }

    private let contents = Mutex(Contents())

    /// Nil unless the service was registered with this agent.
    public func service(_ id: String) -> ServiceDefinition? { contents.withLock { $0.services[id] } }
    public func check(_ id: String) -> CheckDefinition? { contents.withLock { $0.checks[id] } }

    /// The check's latest output. The table may have an older one, because new output of a passing check is not replicated.
    public func output(of check: String) -> String? { contents.withLock { $0.outputs[check] } }

    func note(_ result: CheckResult, of check: String) {
        contents.withLock { if $0.checks[check] != nil { $0.outputs[check] = result.output } }
    }

    func put(_ service: ServiceDefinition) { contents.withLock { $0.services[service.id] = service } }
    func put(_ check: CheckDefinition) { contents.withLock { $0.checks[check.id] = check } }
    func remove(service id: String) { contents.withLock { $0.services[id] = nil } }
    func remove(check id: String) { contents.withLock { ($0.checks[id], $0.outputs[id]) = (nil, nil) } }
}
