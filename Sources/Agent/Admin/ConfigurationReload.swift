import PatinaAccess
import PatinaProtocol
import Synchronization

/// What an agent takes from its configuration file while it runs: the address that other nodes are told. Of the rest it says that it has
/// changed.
final class ConfigurationReload: Sendable {
    private let file: String?
    private let node: any AgentNode
    /// What the agent was started with.
    private let running: AgentConfiguration
    private let external: Mutex<Address?>
    /// What follows when all files have been read again.
    private let follower = Mutex(Follower())

    private struct Follower { var work: @Sendable () -> Void = {} }

    /// - Parameter file: nil: the configuration came from elsewhere, and stays.
    init(file: String?, _ configuration: AgentConfiguration, node: any AgentNode) {
        self.file = file
        self.node = node
        running = configuration
        external = Mutex(configuration.gossip.external)
    }

    func afterwards(_ work: @escaping @Sendable () -> Void) { follower.withLock { $0.work = work } }

    /// To be called when the other files have been read, too.
    func finish() { follower.withLock { $0 }.work() }

    /// Reads the file again and does what follows from it. Also a machine that has another address now is found out here.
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
                            message: "changed in \(file), and used from the next start on: \(changed.joined(separator: ", "))"))
                }
            } catch {
                notes.append(.log(level: "error", message: "\(error); what it said before stays"))
            }
        }
        if let address = await node.advertise(external.withLock { $0 }) {
            notes.append(.log(level: "info", message: "other nodes are told \(address) as the address of this one"))
        }
        return notes
    }
}
