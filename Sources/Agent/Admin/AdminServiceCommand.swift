import PatinaJSON
import PatinaServices

/// An admin command that changes a service or check of the agent's host.
public enum AdminServiceCommand: Hashable, Sendable {
    /// A service definition in Consul's format.
    case register(JSONValue)
    /// A check definition in Consul's format, for the host or an existing service.
    case registerCheck(JSONValue)
    case deregister(id: String)
    case report(check: String, status: ServiceHealth, output: String)

    /// Returns nil unless `tag` is `Register`, `RegisterCheck`, `Deregister` or `Report` with the required fields.
    init?(tag: String, _ content: JSONValue) {
        switch tag {
        case "Register": self = .register(content)
        case "RegisterCheck": self = .registerCheck(content)
        case "Deregister":
            guard let id = content["id"]?.string else { return nil }
            self = .deregister(id: id)
        case "Report":
            guard let check = content["check"]?.string, let status = content["status"]?.string.flatMap(ServiceHealth.init(rawValue:))
            else { return nil }
            self = .report(check: check, status: status, output: content["output"]?.string ?? "")
        default: return nil
        }
    }

    var json: JSONValue {
        switch self {
        case .register(let definition): .members(("Register", definition))
        case .registerCheck(let definition): .members(("RegisterCheck", definition))
        case .deregister(let id): .members(("Deregister", .members(("id", .string(id)))))
        case .report(let check, let status, let output):
            .members(
                (
                    "Report",
                    .members(("check", .string(check)), ("status", .string(status.rawValue)), ("output", .string(output)))
                ))
        }
    }

    func perform(at registry: ServiceRegistry) async throws(RegistryError) {
        switch self {
        case .register(let definition):
            try await registry.register(try ServiceDefinition(definition), for: .owner, replacesChecks: true)
        case .registerCheck(let definition): try await registry.register(try CheckDefinition(definition), for: .owner)
        case .deregister(let id): try await registry.deregister(id)
        case .report(let check, let status, let output): try await registry.report(check, CheckResult(status, output))
        }
    }
}
