import PatinaAccess
import PatinaJSON
import PatinaProtocol
import PatinaServices
import PatinaTOML

/// The admin command that makes the cluster forget a dead host.
extension AdminService {
    /// Unlike Consul's `force-leave`, it refuses a host that is alive, so that the response is the final outcome.
    func forget(_ name: String, prunes: Bool) async -> [AdminResponse] {
        guard let registry else { return [.failure("this agent cannot forget hosts", code: .unavailable)] }
        guard let status = await backend.snapshot(including: [.hosts, .register]) else { return [.shuttingDown] }
        guard !backend.wasRemoved else { return [.hostWasRemoved] }
        let names = status.hosts.compactMap(\.member.member.attributes.host) + status.register.hosts.compactMap(\.name)
        guard names.contains(name) else {
            let shown = String(name.prefix(200))
            let advice =
                Spelling.nearest(to: shown, among: names).map { "did you mean '\($0)'?" } ?? "`patina status --all` lists the hosts"
            return [.failure("no host has the name '\(shown)': \(advice)", code: .notFound)]
        }
        do throws(RegistryError) {
            guard let forgotten = try await registry.forgetDeparted(name, prunes: prunes) else {
                return [.failure(Self.refusal(toForget: name, status), code: .badRequest)]
            }
            let members = forgotten.map { JSONValue.members(("actor", .string("\($0.actor)")), ("address", .string("\($0.address)"))) }
            let isInUse = status.hosts.map(\.member.member).contains { member in
                member.attributes.host == name && !forgotten.contains { $0.actor == member.record.actor }
            }
            let isPruned = prunes ? try await !registry.hasRows(of: name) : false
            let answer = JSONValue.members(
                ("host", .string(name)), ("forgotten", .array(members)), ("name_in_use", .boolean(isInUse)), ("pruned", .boolean(isPruned)))
            return [.json(answer), .success]
        } catch {
            return [.failure(error.description, code: .commandFailed)]
        }
    }

    private static func refusal(toForget name: String, _ status: TelemetrySnapshot) -> String {
        let named = status.hosts.filter { $0.member.member.attributes.host == name }
        if named.contains(where: \.isSelf) { return "\(name) is this host: stop its agent, and run the command on another host" }
        return
            "\(name) \(named.contains { $0.fate == .alive } ? "is alive" : "may still be alive"), so it was not forgotten: stop its agent "
            + "first, or shut it out with `patina cluster remove --force`. A host that has just failed counts as down after a few seconds"
    }
}
