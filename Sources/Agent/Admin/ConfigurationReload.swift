import PatinaAccess
import PatinaProtocol
import Synchronization

/// Reloads the configuration file of a running agent. Only the advertised address takes effect; other changes are reported as needing a
/// restart.
final class ConfigurationReload: Sendable {
    private let file: String?
    private let node: any AgentNode
    /// The configuration that the agent started with.
    private let running: AgentConfiguration
    private let external: Mutex<Address?>
    /// Runs after all files have been reloaded.
    private let completion = Mutex(Completion())

    private struct Completion { var work: @Sendable () -> Void = {} }

    /// - Parameter file: nil if the configuration did not come from a file.
    init(file: String?, _ configuration: AgentConfiguration, node: any AgentNode) {
        self.file = file
        self.node = node
        running = configuration
        external = Mutex(configuration.gossip.external)
    }

    func afterwards(_ work: @escaping @Sendable () -> Void) { completion.withLock { $0.work = work } }

    /// Call after the other files have been reloaded too.
    func finish() { completion.withLock { $0 }.work() }

    /// Reloads the file and applies it. This also detects a change of the machine's own address.
    func apply() async -> [AdminResponse] {
        var notes: [AdminResponse] = []
        if let file {
            do throws(ConfigurationError) {
                let new = try AgentConfiguration.load(file: file)
                external.withLock { $0 = new.gossip.external }
                let changed = Settings.sections(changedFrom: running, to: new)
                if !changed.isEmpty {
                    notes.append(
                        .log(
                            level: "warn",
                            message: "restart required to apply the changes in \(file) to: \(changed.joined(separator: ", "))"))
                }
            } catch {
                notes.append(.log(level: "error", message: "\(error); the previous configuration remains in effect"))
            }
        }
        if let address = await node.advertise(external.withLock { $0 }) {
            notes.append(.log(level: "info", message: "now advertising \(address) to other nodes"))
        }
        return notes
    }
}
