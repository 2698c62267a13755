import Glibc
import PatinaHTTP
import PatinaIO
import PatinaLogging
import PatinaProtocol
import PatinaWeb

/// The listener for the HTTP API, on every address and the Unix socket configured in `[api]`.
struct HTTPListener: FrontEndListener {
    private var servers: [HTTPServer] = []
    private var addresses: [Address] = []
    private var socketPath: String?

    static func open(_ context: ListenerContext) async throws(AgentError) -> HTTPListener? {
        var opened = HTTPListener()
        do throws(AgentError) { try opened.listen(context) } catch {
            await opened.close(grace: .zero)
            throw error
        }
        if !context.configuration.api.allowedOrigins.isEmpty, context.configuration.api.writingOrigins == nil {
            context.log.logger(label: "patina.http").notice(
                "the origins in api.allowed_origins can read but not write: list those that must write in api.writing_origins, "
                    + "or set it to []")
        }
        return opened
    }

    private mutating func listen(_ context: ListenerContext) throws(AgentError) {
        for bind in context.configuration.api.bind {
            let server = makeServer(context, context.identity)
            do throws(SystemError) { addresses.append(try server.start(on: bind)) } catch {
                throw .cannotListen(on: bind, key: "api.bind_addr", error)
            }
            servers.append(server)
        }
        guard let path = context.configuration.api.socketPath else { return }
        let listener = try SocketFile(key: "api.uds_path", path: path, mode: 0o660).listen()
        let server = makeServer(context, nil)
        server.serve(listener, at: path)
        servers.append(server)
        socketPath = path
    }

    private func makeServer(_ context: ListenerContext, _ identity: ServerIdentity?) -> HTTPServer {
        if let first = servers.first { return HTTPServer(beside: first, identity: identity) }
        let (api, memory) = (context.configuration.api, MemoryBudget(context.configuration))
        var settings = HTTPServer.Configuration()
        settings.identity = identity
        settings.endpointName = api.endpointName
        settings.bearerToken = api.bearerToken
        settings.tokens = context.tokens
        settings.tracer = context.node.tracer
        settings.allowedOrigins = api.allowedOrigins
        settings.writingOrigins = api.writingOrigins ?? []
        settings.allowedHosts = api.allowedHosts
        settings.hostNames = context.configuration.gossip.ownNames
        settings.isSchemaShared = context.configuration.database.isSchemaShared
        settings.hasCorrosionForms = Dialect.current == .corrosion
        if api.hasClusterPage {
            settings.overview = { [collector = ClusterPageCollector(context.statusCollector, schema: context.node)] in
                guard let overview = await collector.overview() else { return nil }
                return ClusterSnapshot { overview.json(for: $0).json() }
            }
        }
        settings.limits.bodyBytes = api.maximumBodyBytes
        settings.limits.web.bodiesBytes = memory.bodiesBytes
        settings.limits.web.queuedBytes = memory.answerBytes
        return HTTPServer(settings, backend: context.node, loop: context.loop, logger: context.log.logger(label: "patina.http"))
    }

    func addAddresses(to addresses: inout AgentAddresses) { (addresses.api, addresses.apiSocket) = (self.addresses, socketPath) }

    func close(grace: Duration) async {
        // Unlink first, so that this never removes the socket of another agent that takes over the path.
        if let socketPath { unlink(socketPath) }
        await withDiscardingTaskGroup { group in
            for server in servers { group.addTask { await server.shutdown(grace: grace) } }
        }
    }
}
