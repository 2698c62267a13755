import PatinaAccess
import PatinaIO
import PatinaProtocol
import PatinaRuntime
import Synchronization

/// Connects a `TokenRegistry` to a `TokenController` and to the clock, and reports the hosts that require no token and the tokens that
/// expire soon.
final class TokenMonitor: Sendable {
    /// How often expired tokens lose their streams.
    private static let interval = Duration.seconds(1)
    private static let memberInterval = Duration.seconds(5)
    /// The most hosts, and the most tokens, that the health problems name.
    private static let namedLimit = 5

    private let tasks: [Task<Void, Never>]
    private let findings = Findings()

    private final class Findings: Sendable {
        let symptoms = Mutex<[Symptom]>([])
    }

    /// Returns once the registry has the tokens that the database has now. Returns nil without a registry.
    init?(_ tokens: TokenRegistry?, _ node: any NodeAccess & ControllerHosting) async {
        guard let tokens else { return nil }
        let loaded = OneShot<Void>()
        if await node.addController({ TokenController(tokens) { loaded.complete(()) } }) { _ = await loaded.wait() }
        let expiring = Task { while (try? await Task.sleep(for: TokenMonitor.interval)) != nil { tokens.expire() } }
        let surveying = Task { [findings] in
            while !Task.isCancelled {
                let open = await TokenMonitor.openHosts(of: node, includingDown: false)
                let symptoms =
                    TokenMonitor.symptoms(ofOpenHosts: open) + TokenMonitor.symptoms(ofExpiring: tokens.expiringSoon)
                    + TokenMonitor.symptoms(ofLostSecrets: tokens.gate.state == .complete ? tokens.withoutSuccessor : [])
                findings.symptoms.withLock { $0 = symptoms }
                try? await Task.sleep(for: TokenMonitor.memberInterval)
            }
        }
        tasks = [expiring, surveying]
    }

    func stop() { for task in tasks { task.cancel() } }

    /// The names of the members whose API accepts any client, sorted.
    static func openHosts(of node: any NodeAccess, includingDown: Bool) async -> [String] {
        await node.memberReports().filter { $0.standing == .remembered }.map(\.member)
            .filter { (includingDown || $0.state.isPresent) && $0.attributes.features.contains(.openAPI) }
            .map { $0.attributes.host ?? "\($0.record.address)" }.sorted()
    }

    var symptoms: [Symptom] { findings.symptoms.withLock { $0 } }

    private static func symptoms(ofExpiring tokens: [NamedToken]) -> [Symptom] {
        tokens.prefix(namedLimit).map { token in
            let text =
                "clients of this host use the token \(token.name), which expires at \(TokenTime.text(token.expires ?? 0)): "
                + "run `patina token rotate \(token.name) --cluster` and give them the new secret, or revoke the token"
            return Symptom(.other, text, about: "token \(token.name)")
        }
    }

    private static func symptoms(ofLostSecrets names: [String]) -> [Symptom] {
        names.prefix(namedLimit).map { name in
            let text =
                "the token \(name) was rotated, but the cluster lacks its new secret, as after restoring an earlier backup: run "
                + "`patina token rotate \(name) --cluster` and give its clients the new secret, or revoke the token"
            return Symptom(.other, text, about: "lost secret \(name)")
        }
    }

    private static func symptoms(ofOpenHosts names: [String]) -> [Symptom] {
        guard !names.isEmpty else { return [] }
        let hosts = names.prefix(Self.namedLimit).joined(separator: ", ")
        let more = names.count > Self.namedLimit ? " and \(names.count - Self.namedLimit) more" : ""
        let text =
            "this host requires a token, but any client can read and write the same data at \(hosts)\(more): "
            + "set api.require_token there to true, or to false if this is intended"
        return [Symptom(.other, text, about: "open APIs")]
    }
}

extension TokenRegistry: TokenSink {
    /// Whether the registry has taken the records that the database has now.
    func isCurrent(at node: any ClusterRecordAccess) async -> Bool { (try? await node.clusterRecords(of: .token)) == records }

    func take(_ state: TokenState) { gate.take(state) }
}
