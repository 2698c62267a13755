import PatinaIO
import PatinaLogging
import PatinaProtocol
import PatinaWeb
import Synchronization

/// A proxy in front of an agent, which does with each request what a test says.
final class Gateway: Sendable {
    enum Deed: Sendable {
        case pass
        /// The agent gets the request; the client a broken connection.
        case lose
        /// Like `lose`, and the listener closes.
        case loseAndEnd
        /// The agent gets the request; the client this.
        case replace(Int, String)
        /// The agent gets nothing; the client this.
        case answer(Int, String)
        /// No answer at all.
        case hang
        /// Status 200 with these fields and lines, then nothing.
        case stall([HeaderField], String)
    }

    /// A request as it came.
    struct Seen: Sendable {
        var target: String
        var body: String
    }

    let url: String
    private let server: WebServer
    private let handler: Handler
    private let port: HeldPort

    /// - Parameter deed: for each request, which are counted from 0.
    init(to agent: String = "", _ deed: @escaping @Sendable (Int, Seen) -> Deed) throws {
        handler = Handler(agent: Address(String(agent.dropFirst("http://".count))), deed: deed)
        server = WebServer(handler: handler, loop: .shared, logger: .silent)
        port = try HeldPort()
        url = "http://\(try server.start(on: port.address))"
        handler.end.withLock { $0 = { [weak server] in await server?.shutdown(grace: .zero) } }
    }

    /// The last deed is also that of all further requests.
    convenience init(to agent: String = "", _ deeds: Deed...) throws {
        try self.init(to: agent) { number, _ in deeds[min(number, deeds.count - 1)] }
    }

    deinit { Task { [server] in await server.shutdown(grace: .zero) } }

    var seen: [Seen] { handler.seen.withLock { $0 } }

    private final class Handler: WebHandler {
        let seen = Mutex([Seen]())
        let end = Mutex<@Sendable () async -> Void>({})
        private let held = Mutex([Exchange]())
        private let agent: Address?
        private let deed: @Sendable (Int, Seen) -> Deed

        init(agent: Address?, deed: @escaping @Sendable (Int, Seen) -> Deed) { (self.agent, self.deed) = (agent, deed) }

        func accept(_ head: RequestHead) -> Acceptance { .read(bodyLimit: 16 << 20) }
        func tooLarge(_ head: RequestHead, limit: Int) -> Response { Response(status: 413) }

        func answer(_ request: Request, _ exchange: Exchange) {
            let target = request.head.path + (request.head.query.map { "?" + $0 } ?? "")
            let this = Seen(target: target, body: String(decoding: request.body, as: UTF8.self))
            let number = seen.withLock { seen in
                seen.append(this)
                return seen.count - 1
            }
            let deed = deed(number, this)
            switch deed {
            case .answer(let status, let body): exchange.respond(status: status, body: Array(body.utf8))
            case .hang: held.withLock { $0.append(exchange) }
            case .stall(let fields, let lines):
                exchange.begin(status: 200, fields: fields)
                _ = exchange.write(Array(lines.utf8)) { _ in }
                held.withLock { $0.append(exchange) }
            case .pass, .lose, .loseAndEnd, .replace: Task { try await pass(request, to: target, exchange, deed) }
            }
        }

        private func pass(_ request: Request, to target: String, _ exchange: Exchange, _ deed: Deed) async throws {
            var fields = [HeaderField("content-type", "application/json")]
            if let key = request.head.value(of: "idempotency-key") { fields.append(HeaderField("idempotency-key", key)) }
            guard let agent else { return exchange.abort() }
            let client = AsyncHTTPClient()
            let answer = try await client.send(
                ClientRequest(request.head.methodName, target, fields: fields, body: request.body), to: agent)
            let body = try await answer.collect()
            switch deed {
            case .replace(let status, let text): exchange.respond(status: status, body: Array(text.utf8))
            case .lose:
                exchange.begin(status: 200)
                exchange.abort()
            case .loseAndEnd:
                await end.withLock { $0 }()
                exchange.abort()
            default: exchange.respond(status: answer.head.status, body: body)
            }
        }
    }
}
