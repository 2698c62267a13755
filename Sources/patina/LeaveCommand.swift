import PatinaAgent
import PatinaCommandLine

/// The command `patina leave`.
struct LeaveCommand: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "leave", abstract: "Stop the agent, and take its services out at once.",
        discussion: """
            After an ordinary stop, other hosts serve this host's instances for gossip.restart_secs, because the agent may be restarting. \
            The registrations are kept, and are served again when the agent starts. The command waits until the agent has exited, and \
            fails if no permanent host has confirmed its writes.
            """)

    @OptionGroup(title: "Global options") var global: GlobalOptions

    func run() async throws {
        let socket = try global.adminSocket()
        do { try await LeaveRequest.send(to: socket) } catch { throw Failure("\(error)") }
        Output.line("the agent has left its cluster")
    }
}
