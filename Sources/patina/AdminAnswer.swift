import Glibc
import PatinaAgent
import PatinaCommandLine
import PatinaJSON
import PatinaLogging
import PatinaProtocol

/// What an agent has answered on its admin socket, and how that is printed in either dialect.
struct AdminAnswer {
    private let frames: [AdminResponse]
    private let dialect: Dialect

    /// Asks the agent that the options mean. Throws when it does not answer; that it refuses is an answer.
    init(to command: AdminCommand, _ global: GlobalOptions, dialect: Dialect = .current) async throws {
        var client = AdminClient(path: try global.adminSocket())
        client.dialect = dialect
        self.dialect = dialect
        do { frames = try await client.frames(of: command) } catch { throw Failure("\(error)") }
    }

    var documents: [JSONValue] { frames.compactMap { if case .json(let document) = $0 { document } else { nil } } }

    /// Why the agent has refused the command, or could not carry it out.
    var refusal: String? { if case .failure(let message)? = frames.last { message } else { nil } }

    /// Prints what the agent says of an order, and fails where it did.
    func tell() throws {
        if dialect == .corrosion { return try printAsCorrosion() }
        for case .log(_, let message) in frames { Output.line(message) }
        if let refusal { throw Failure(refusal) }
    }

    /// Prints the data of an answer, and fails where the agent did. Their plain text is indented JSON, one document after the other.
    ///
    /// - Parameters:
    ///   - headline: the log line that Corrosion prints first. Scripts cut it off unseen, so it is there also when the agent, being of an
    ///     earlier build, sends none.
    ///   - empty: what people are told in place of a table without rows.
    ///   - listing: makes rows of the documents.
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
            case .failure(let message):
                CommandLog.admin.write(.error, message)
                throw Failure(message)
            }
        }
    }

    /// With the time, as Rust's crate `time` shows one in UTC.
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
    /// The admin socket that is meant: the option's, or that of `AgentConfiguration.adminSocket`.
    func adminSocket() throws -> String {
        if let adminPath { return adminPath }
        do { return try AgentConfiguration.adminSocket(file: configurationPath) } catch {
            throw Failure("\(error); or name the agent's socket with --admin-path")
        }
    }
}

extension ActorID: ExpressibleByArgument {
    public init?(argument: String) { self.init(argument) }
    public static var expectation: String? { "a UUID, such as 6c1f8a52-3e0b-4f57-9d44-2b9a7c0e5d13" }
}
