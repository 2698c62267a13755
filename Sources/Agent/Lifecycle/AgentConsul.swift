import PatinaClient
import PatinaConsul
import PatinaIO
import PatinaLogging
import PatinaProtocol
import PatinaTOML
import PatinaWeb

extension AgentConfiguration {
    /// False when neither the file nor the environment says anything of `[consul]`. What cannot be read may.
    package static func mentionsConsul(file: String, environment: [String: String] = Environment.variables) -> Bool {
        guard let bytes = try? Files.read(file, limit: maximumFileBytes), let text = try? SavedText.decode(bytes),
            let tree = try? ConfigurationTable(toml: text, file: file)
        else { return true }
        return tree["consul"] != nil || environment.keys.contains { $0.lowercased().hasPrefix("consul__") }
    }

    /// What copies the services of the Consul agent on this host.
    ///
    /// - Parameter client: of the agent on this host.
    /// - Throws: when a file of `[consul.client.tls]` cannot be used.
    public func consulBridge(
        _ client: AgentClient, report: @escaping @Sendable (ConsulEvent) -> Void
    ) throws(AgentError) -> ConsulBridge {
        let place: AgentURL
        do throws(AgentClientError) {
            place = try AgentURL((consul.tls == nil ? "http://" : "https://") + consul.address, tls: consul.tls ?? TLSOptions())
        } catch {
            throw .configuration(key: consul.tls == nil ? "consul.client.address" : "consul.client.tls", reason: "\(error)")
        }
        // The name that other nodes know this host by, so that its rows can be joined with the members.
        return ConsulBridge(ConsulAgent(place, token: consul.token), client: client, node: gossip.knownName, report: report)
    }

    /// Does it beside the agent, if the configuration says so, until the task is cancelled.
    func copyConsul(_ addresses: AgentAddresses, _ logger: Logger) throws(AgentError) -> Task<Void, Never>? {
        guard consul.isCopied else { return nil }
        if consul.address.hasSuffix(":0") {
            // Nobody answers there, which is no reason to be without an agent.
            logger.warning(
                "services of Consul are not copied: port 0 cannot be reached", metadata: ["consul.client.address": "\(consul.address)"])
            return nil
        }
        let bridge = try consulBridge(try api.client(at: addresses)) { event in
            switch event {
            case .copied(let rows): logger.debug("services copied from Consul", metadata: ["rows": "\(rows)"])
            case .failed(let reason):
                logger.warning("services of Consul are not copied, and stay as they are", metadata: ["reason": "\(reason)"])
            case .recovered: logger.notice("services of Consul are copied again")
            case .leftOut(let text): logger.warning("\(text)")
            }
        }
        return Task { await bridge.run() }
    }
}
