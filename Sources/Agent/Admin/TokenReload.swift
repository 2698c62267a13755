import Glibc
import PatinaIO
import PatinaJSON
import PatinaLogging
import PatinaProtocol

/// `"ReloadTokens"` on the admin socket: the file of tokens is read again, and nothing else. Schema files may be half done meanwhile.
///
/// It is no `AdminCommand`, because programs switch over all of those.
package enum TokenReload {
    static let frame = JSONValue.string("ReloadTokens")

    /// What has come of it, for whoever has changed the file.
    package enum Outcome: Hashable, Sendable {
        /// The agent has these tokens now, from this file.
        case taken(names: [String], file: String)
        /// No agent runs.
        case absent
        /// One does, or may, and has the tokens that it had.
        case failed(String)
    }

    static func isAsked(by json: [UInt8]) -> Bool { json.count < 64 && (try? JSONValue(json: json)) == frame }

    /// Asks the agent at an admin socket.
    package static func ask(at socket: String) async -> Outcome {
        let client = AdminClient(path: socket)
        do {
            return try await client.converse { connection in
                try connection.send(frame.json())
                guard let bytes = try connection.receive(until: .now + client.timeout) else { return .failed("the agent gave no answer") }
                switch try AdminResponse(json: bytes) {
                case .json(let answer):
                    return .taken(names: answer["tokens"]?.array?.compactMap(\.string) ?? [], file: answer["file"]?.string ?? "")
                case .failure(let reason): return .failed(reason)
                case .log, .success: return .failed("the agent knows no named tokens")
                }
            }
        } catch AdminClient.Failure.unreachable(_, let reason) where nobodyListens.contains(reason) {
            return .absent
        } catch {
            return .failed("\(error)")
        }
    }

    private static let nobodyListens = [ENOENT, ECONNREFUSED].map { SystemError("connect", code: $0).reason }
}

extension AdminService {
    /// The answer to `TokenReload`.
    func reloadTokensAlone() -> [AdminResponse] {
        guard let tokens else { return [.failure("the agent was started without api.tokens_file: restart it")] }
        let logger = log.logger(label: "patina.admin")
        do throws(TokenFault) {
            let sentence = try tokens.reload()
            logger.notice("\(sentence)")
            let names = JSONValue.array(tokens.names.map { .string($0) })
            return [.json(.members(("file", .string(tokens.file.path)), ("tokens", names))), .success]
        } catch {
            logger.error("the tokens stay as they were", metadata: ["reason": "\(error)"])
            return [.failure(error.description)]
        }
    }

    /// Reads the tokens again before all other files, and however those fare: a revocation waits for nothing.
    func reloadTokens(before others: () async -> [AdminResponse]) async -> [AdminResponse] {
        guard let tokens else { return await others() }
        do throws(TokenFault) {
            let sentence = try tokens.reload()
            let frames = await others()
            guard frames.last == .success else { return [.info(sentence)] + frames }
            // Now that the schema files have made their tables.
            let warnings = await UnknownTables.warnings(of: tokens, at: backend).map { AdminResponse.log(level: "warn", message: $0) }
            return [.info(sentence)] + warnings + frames
        } catch {
            let (frames, message) = (await others(), "\(error); the tokens stay as they were")
            return frames.last == .success ? frames.dropLast() + [.failure(message)] : [.log(level: "error", message: message)] + frames
        }
    }
}
