import Glibc
import PatinaAgent
import PatinaCommandLine
import PatinaIO
import PatinaLogging

struct AgentCommand: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "agent",
        abstract: "Runs an agent until SIGTERM or SIGINT.",
        discussion: """
            It logs to standard error, or called as corrosion to standard output; PATINA_LOG or RUST_LOG sets the level (trace, debug, \
            info, warning, error). A signal makes it leave the cluster, finish its commits and exit with 0 within 5 seconds; it exits with \
            1 when it cannot start or its storage fails.
            """)

    @OptionGroup(title: "Global options") var global: GlobalOptions

    @Flag(help: "Also stop when standard input ends: for programs that start agents and must not leave them behind.")
    var untilInputEnds = false

    @Option(
        help: ArgumentHelp("Record everything that the node handles and wants, user data included, for sim replay.", valueName: "folder"))
    var record: String?

    @Option(
        help: ArgumentHelp("The recording ends at this size, like 500MiB or 16GiB. (default: 4GiB)", valueName: "size"),
        transform: { try recordLimit($0) })
    var recordLimit: Int?

    @Flag(help: "Record digests of what the node wants, in place of all of it: fewer bytes, and differences are found, not shown.")
    var recordDigests = false

    @Option(
        help: ArgumentHelp(
            "For experiments: eight bytes, little-endian, by which this agent's wall clock is off in nanoseconds; read at each look at it.",
            valueName: "path", visibility: .hidden))
    var clockOffsetFile: String?

    @Option(
        help: ArgumentHelp(
            "For experiments: settings of the protocol in place of the default ones, as live run writes them.", valueName: "path",
            visibility: .hidden))
    var protocolSettingsFile: String?

    func run() async throws {
        var configuration = try global.configuration(for: .agent)
        configuration.build = Version.current
        configuration.clockOffsetFile = clockOffsetFile
        configuration.protocolSettingsFile = protocolSettingsFile
        if let record {
            var recording = AgentConfiguration.Recording(directory: record, build: "patina \(Version.current)")
            recording.limitBytes = recordLimit
            recording.keepsDigestsOnly = recordDigests
            configuration.recording = recording
        }
        do {
            let log = try startLog(configuration)
            if untilInputEnds { stopWhenInputEnds() }
            Orphans.lookAfter()
            var agent = Agent(configuration: configuration, log: log)
            agent.configurationFile = global.configurationPath
            try await agent.run()
        } catch let error as AgentError where error.asksForRestart {
            throw Failure(startAgain(after: error))
        } catch let error as AgentError where Dialect.current == .corrosion {
            switch error {
            // There these are panics, with the exit code of one.
            case .cannotListen, .database, .configuration: throw Failure("could not start agent: \(error)", code: 101)
            case .schema, .unreadableSchema, .storageFailed, .identityTaken, .shutdownTimedOut: throw Failure("\(error)")
            }
        } catch {
            throw Failure("\(error)")
        }
    }

    /// A filter that is not understood keeps Patina from starting, and not Corrosion.
    private func startLog(_ configuration: AgentConfiguration) throws -> AgentLog {
        let (format, colors) = (configuration.log.format, configuration.log.colors)
        guard Dialect.current == .corrosion else { return AgentLog(filter: try AgentLog.filter(), format: format, colors: colors) }
        var filter = LogFilter()
        do { filter = try AgentLog.filter() } catch { Output.error("While parsing env filters: \(error), using default") }
        let log = AgentLog(filter: filter, format: format, colors: colors, isCorrosions: true)
        log.logger(label: "corrosion::command::agent").info("Starting Corrosion Agent v\(Version.corrosion)")
        log.logger(label: "patina.agent").info("Patina \(Version.current) takes the place of Corrosion")
        return log
    }

    /// Puts a new agent in the place of this process, which has closed everything. Returns only when that fails, and says why.
    private func startAgain(after error: AgentError) -> String {
        // Inherited by the new program, so that there is no moment in which they end anything.
        for number in [SIGHUP, SIGUSR1, SIGUSR2] { signal(number, SIG_IGN) }
        var arguments = CommandLine.arguments.map { strdup($0) } + [nil]
        execv("/proc/self/exe", &arguments)
        return "\(error); start the agent again, and it takes a new one (\(SystemError("execv")))"
    }

    func validate() throws {
        if case .secure = global.apiAddr {
            throw ValidationError(
                "--api-addr is where the agent listens: ip:port or unix:/path. [api.tls] in the configuration makes it HTTPS.")
        }
        guard record == nil, recordLimit != nil || recordDigests else { return }
        throw ValidationError("--record-limit and --record-digests say how to record; --record says where, and is missing.")
    }

    /// Bytes of a size with its unit, at least 1 MiB.
    private static func recordLimit(_ text: String) throws -> Int {
        let units = [("KiB", 1_024), ("MiB", 1_024 * 1_024), ("GiB", 1_024 * 1_024 * 1_024), ("TiB", 1_024 * 1_024 * 1_024 * 1_024)]
        for (unit, bytes) in units where text.hasSuffix(unit) {
            guard let count = Int(text.dropLast(unit.count)), (1...1_000_000).contains(count), count * bytes >= 1_024 * 1_024 else { break }
            return count * bytes
        }
        throw ValidationError("'\(text)' is no size of at least 1MiB, such as 500MiB or 16GiB.")
    }

    /// Sends this process SIGTERM when nobody holds the other end of standard input any more.
    private func stopWhenInputEnds() {
        startThread(named: "patina-input") {
            var byte: UInt8 = 0
            while true {
                let count = read(STDIN_FILENO, &byte, 1)
                if count == 0 || count < 0 && errno != EINTR { break }
            }
            kill(getpid(), SIGTERM)
        }
    }
}
