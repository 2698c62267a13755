import Glibc
import PatinaAgent
import PatinaCommandLine
import PatinaIO
import PatinaJSON
import PatinaLogging
import PatinaProtocol

/// An agent's response on its admin socket. It prints itself in Patina's format or in Corrosion's.
struct AdminAnswer {
    private let frames: [AdminResponse]
    private let dialect: Dialect

    /// Sends the command to the agent that the options select. Throws if the agent does not respond; a refusal counts as a response.
    init(to command: AdminCommand, _ global: GlobalOptions, dialect: Dialect = .current) async throws {
        var client = AdminClient(path: try global.adminSocket())
        client.dialect = dialect
        self.dialect = dialect
        do { frames = try await client.frames(of: command) } catch { throw Failure("\(error)") }
    }

    var documents: [JSONValue] { frames.compactMap { if case .json(let document) = $0 { document } else { nil } } }

    /// The reason why the agent refused the command or failed to run it.
    var refusal: String? { if case .failure(let message, _)? = frames.last { message } else { nil } }

    /// Prints the agent's log messages for a command that returns no data, and throws if the command failed.
    func printResult() throws {
        if dialect == .corrosion { return try printAsCorrosion() }
        for case .log(_, let message) in frames { Output.line(message) }
        if let refusal { throw Failure(refusal) }
    }

    /// Prints the data of the response, and throws if the command failed. The plain format is a sequence of indented JSON documents.
    ///
    /// - Parameters:
    ///   - headline: the log line that Corrosion prints first. Scripts drop the first line, so it is printed even if an older agent sends
    /// none.
    ///   - empty: the text to show instead of an empty table.
    ///   - listing: converts the documents to rows.
    func print(
        _ format: FormatOptions, headline: String? = nil, empty: String? = nil,
        listing: ([JSONValue]) -> Listing = { Listing(fields: $0.first ?? .null) }
    ) throws {
        if dialect == .corrosion {
            if let headline, case .json? = frames.first { Self.log(.info, headline) }
            return try printAsCorrosion()
        }
        for case .log(let level, let message) in frames { Output.error("\(level): \(message)") }
        let documents = documents
        if refusal == nil || !documents.isEmpty {
            format.print(listing(documents), json: documents.map { $0.text + "\n" }.joined(), empty: empty) {
                for document in documents { Output.line(document.indentedText) }
            }
        }
        if let refusal { throw Failure(refusal) }
    }

    private func printAsCorrosion() throws {
        for frame in frames {
            switch frame {
            case .log(let level, let message): Self.log(Logger.Level(rawValue: level) ?? (level == "warn" ? .warning : .info), message)
            case .json(let document): Output.line(document.sorted.indentedText)
            case .success: break
            case .failure(let message, _):
                CommandLog.admin.write(.error, message)
                throw Failure(message)
            }
        }
    }

    /// Logs with a UTC timestamp in the format of Rust's `time` crate.
    private static func log(_ level: Logger.Level, _ message: String) {
        var (now, parts) = (timespec(), tm())
        clock_gettime(CLOCK_REALTIME, &now)
        gmtime_r(&now.tv_sec, &parts)
        var text = [UInt8](repeating: 0, count: 32)
        let length = strftime(&text, text.count, "%Y-%m-%d %-H:%M:%S", &parts)
        let fraction = String(1_000_000_000 + now.tv_nsec).dropFirst()
        CommandLog.admin.write(level, message, fields: ["ts": "\(String(decoding: text[..<length], as: UTF8.self)).\(fraction) +00:00:00"])
    }
}

extension JSONValue {
    /// With the members of all objects in the order of their keys' bytes.
    fileprivate var sorted: JSONValue {
        switch self {
        case .array(let elements): .array(elements.map(\.sorted))
        case .object(let members):
            .object(members.map { Member($0.key, $0.value.sorted) }.sorted { $0.key.utf8.lexicographicallyPrecedes($1.key.utf8) })
        case .null, .boolean, .integer, .unsigned, .real, .string: self
        }
    }
}

extension GlobalOptions {
    /// The path of the admin socket: from `--admin-path`, or else from the configuration.
    func adminSocket() throws -> String {
        if let adminPath { return adminPath }
        guard Dialect.current == .corrosion || !Files.isDirectory(configurationPath) else {
            throw Failure("\(configurationPath) is a folder: pass the agent's configuration file to --config")
        }
        let path: String
        do { path = try AgentConfiguration.adminSocket(file: configurationPath) } catch {
            throw Failure("\(error); or name the agent's socket with --admin-path")
        }
        // Without a configuration, the path is Corrosion's default. It would only confuse a user who has no such socket.
        guard Dialect.current == .patina, lacksConfiguration, access(path, F_OK) != 0, errno == ENOENT else { return path }
        throw Failure(
            "cannot find the agent's admin socket, because \(configurationPath) does not exist. Pass the agent's configuration with "
                + "--config, or its socket with --admin-path" + (apiAddr == nil ? "" : "; this command does not use --api-addr"))
    }
}

extension ActorID: ExpressibleByArgument {
    public init?(argument: String) { self.init(argument) }
    public static var expectation: String? { "a UUID, such as 6c1f8a52-3e0b-4f57-9d44-2b9a7c0e5d13" }
}
