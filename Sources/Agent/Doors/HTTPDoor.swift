import Glibc
import PatinaHTTP
import PatinaIO
import PatinaLogging
import PatinaProtocol
import PatinaWeb

/// `[api]`: the HTTP API, at each of its addresses and at its Unix socket.
struct HTTPDoor: Door {
    private var servers: [HTTPServer] = []
    private var addresses: [Address] = []
    private var socketPath: String?

    static func open(_ house: House) async throws(AgentError) -> HTTPDoor? {
        var door = HTTPDoor()
        do throws(AgentError) { try door.listen(house) } catch {
            await door.close(grace: .zero)
            throw error
        }
        if !house.configuration.api.allowedOrigins.isEmpty, house.configuration.api.writingOrigins == nil {
            house.log.logger(label: "patina.http").notice(
                "pages of api.allowed_origins may read, and write nothing: those that write belong into api.writing_origins (none: [])")
        }
        return door
    }

    private mutating func listen(_ house: House) throws(AgentError) {
        for bind in house.configuration.api.bind {
            let server = makeServer(house, house.identity)
            do throws(SystemError) { addresses.append(try server.start(on: bind)) } catch {
                throw .cannotListen(on: bind, key: "api.bind_addr", error)
            }
            servers.append(server)
        }
        guard let path = house.configuration.api.socketPath else { return }
        let listener = try SocketFile(key: "api.uds_path", path: path, mode: 0o660).listen()
        let server = makeServer(house, nil)
        server.serve(listener, at: path)
        servers.append(server)
        socketPath = path
    }

    private func makeServer(_ house: House, _ identity: ServerIdentity?) -> HTTPServer {
        if let first = servers.first { return HTTPServer(beside: first, identity: identity) }
        let (api, memory) = (house.configuration.api, MemoryBudget(house.configuration))
        var settings = HTTPServer.Configuration()
        settings.identity = identity
        settings.endpointName = api.endpointName
        settings.bearerToken = api.bearerToken
        settings.tokens = house.tokens
        settings.allowedOrigins = api.allowedOrigins
        settings.writingOrigins = api.writingOrigins ?? []
        settings.allowedHosts = api.allowedHosts
        settings.hostNames = house.configuration.gossip.ownNames
        if api.hasClusterPage {
            settings.overview = { [overseer = house.overseer] in
                guard let overview = await overseer.overview(withLags: true) else { return nil }
                return ClusterAnswer { overview.json(for: $0).json() }
            }
        }
        settings.limits.bodyBytes = api.maximumBodyBytes
        settings.limits.web.bodiesBytes = memory.bodiesBytes
        settings.limits.web.queuedBytes = memory.answerBytes
        return HTTPServer(settings, backend: house.node, loop: house.loop, logger: house.log.logger(label: "patina.http"))
    }

    func enter(into addresses: inout Agent.Addresses) { (addresses.api, addresses.apiSocket) = (self.addresses, socketPath) }

    func close(grace: Duration) async {
        // Before its listener ends, so that another agent that takes the path keeps its file.
        if let socketPath { unlink(socketPath) }
        await withDiscardingTaskGroup { group in
            for server in servers { group.addTask { await server.shutdown(grace: grace) } }
        }
    }
}
