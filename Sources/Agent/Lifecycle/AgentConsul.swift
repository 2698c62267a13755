import PatinaClient
import PatinaConsul
import PatinaIO
import PatinaLogging
import PatinaProtocol
import PatinaServices
import PatinaTOML
import PatinaWeb

/// Starts the sync of services from a local Consul agent, if it is configured.
extension AgentConfiguration {
    /// False only if neither the file nor the environment sets `[consul]`. An unreadable file might set it.
    package static func mentionsConsul(file: String, environment: [String: String] = Environment.variables) -> Bool {
        guard let bytes = try? Files.read(file, limit: maximumFileBytes), let text = try? SavedText.decode(bytes),
            let tree = try? ConfigurationTable(toml: text, file: file)
        else { return true }
        return tree["consul"] != nil || environment.keys.contains { $0.lowercased().hasPrefix("consul__") }
    }

    /// Creates the bridge that syncs the services of the local Consul agent.
    ///
    /// - Parameter client: a client of the local Patina agent.
    /// - Throws: if a file of `[consul.client.tls]` is invalid.
    public func consulBridge(
        _ client: AgentClient, report: @escaping @Sendable (ConsulEvent) -> Void
    ) throws(AgentError) -> ConsulBridge {
        let place: AgentURL
        do throws(AgentClientError) {
            place = try AgentURL((consul.tls == nil ? "http://" : "https://") + consul.address, tls: consul.tls ?? TLSOptions())
        } catch {
            throw .configuration(key: consul.tls == nil ? "consul.client.address" : "consul.client.tls", reason: "\(error)")
        }
        // Use the advertised host name, so that the rows can be joined with the members table.
        var bridge = ConsulBridge(ConsulAgent(place, token: consul.token), client: client, node: gossip.knownName, report: report)
        bridge.criticalAfter = consul.criticalAfter
        return bridge
    }

    /// Starts the sync if `consul.sync` is set. It runs until the returned task is cancelled.
    ///
    /// - Parameter problem: receives the health problem while Consul is unreadable.
    func startConsulSync(_ addresses: AgentAddresses, problem: Monitor<String?>, _ logger: Logger, registry: ServiceRegistry)
        throws(AgentError) -> Task<Void, Never>?
    {
        guard consul.isCopied else { return nil }
        if consul.address.hasSuffix(":0") {
            // Port 0 is unreachable, but that should not keep the agent from starting.
            logger.warning(
                "Consul sync is disabled: port 0 is not reachable", metadata: ["consul.client.address": "\(consul.address)"])
            return nil
        }
        var bridge = try consulBridge(try apiForClients.client(at: addresses)) { event in
            switch event {
            case .copied(let rows): logger.debug("synced services from Consul", metadata: ["rows": "\(rows)"])
            case .failed(let reason):
                logger.warning("Consul sync failed; the synced services stay unchanged", metadata: ["reason": "\(reason)"])
            case .recovered: logger.notice("Consul sync recovered")
            case .leftOut(let text): logger.warning("\(text)")
            }
        }
        bridge.problem = problem
        bridge.hasOlderMembers = { await registry.hasOlderMembers() }
        bridge.noteStored = { await registry.noteCopies(areStored: $0) }
        return Task { [bridge] in await bridge.run() }
    }
}
