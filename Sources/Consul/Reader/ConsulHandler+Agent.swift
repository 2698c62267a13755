import PatinaCore
import PatinaJSON
import PatinaServices
import PatinaWeb

/// The `/v1/agent` routes for individual local services.
extension ConsulHandler {
    /// The response for one of these routes, or nil for any other route.
    func agentAnswer(_ route: ConsulRoute, _ request: ConsulRequest) throws(Refusal) -> Response? {
        switch route {
        case .agentService(let id): return try agentService(id, request).response
        case .serviceHealth(let id):
            let (services, checks) = reader.catalogue.instancesAndChecks(on: reader.host)
            guard let service = services.first(where: { $0.id === id }) else {
                return unknownHealth("ServiceId \(id) not found", isList: false, request)
            }
            let (status, value) = health(of: service, checks)
            return healthAnswer(status, value, request)
        case .serviceHealthByName(let name):
            let (services, checks) = reader.catalogue.instancesAndChecks(on: reader.host)
            let all = services.filter { $0.name === name }.map { health(of: $0, checks) }
            guard let worst = all.map(\.0).max() else { return unknownHealth("ServiceName \(name) Not Found", isList: true, request) }
            return healthAnswer(worst, .array(all.map(\.1)), request)
        default: return nil
        }
    }

    /// Blocks while the service is unchanged. This route compares content hashes instead of indexes.
    ///
    /// - Returns: false if there is nothing to wait for.
    func waitForService(_ route: ConsulRoute, _ request: ConsulRequest, _ exchange: Exchange) throws(Refusal) -> Bool {
        guard case .agentService(let id) = route, let known = request.query["hash"], !known.isEmpty else { return false }
        let topic = CatalogueTopic.node(reader.host.lowercased())
        let index = reader.catalogue.index(of: topic)
        guard try agentService(id, request).hash == known else { return false }
        return BlockingQuery(exchange) { _ in
            do throws(Refusal) { exchange.respond(try agentService(id, request).response) } catch { exchange.respond(Self.text(error)) }
        }.wait(for: topic, beyond: index, in: reader.catalogue, atMost: request.wait, on: loop, foreign: foreignIndexes)
    }

    private func agentService(_ id: String, _ request: ConsulRequest) throws(Refusal) -> (hash: String, response: Response) {
        guard let service = reader.catalogue.instances(on: reader.host).first(where: { $0.id === id }) else {
            throw Refusal(404, "unknown service ID: \(id)")
        }
        guard case .object(var members) = reader.ownDocuments.agentService(service) else {
            preconditionFailure("a service is an object")
        }
        let hash = Self.hash(JSONValue.object(members).json())
        members.insert(.init("ContentHash", .string(hash)), at: members.count - 1)
        let response = Self.response(
            200, contentType: "application/json", fields: [HeaderField("x-consul-contenthash", hash)], Self.json(.object(members), request))
        return (hash, response)
    }

    /// FNV-1a, which is stable across processes.
    private static func hash(_ bytes: [UInt8]) -> String {
        String(bytes.reduce(0xCBF2_9CE4_8422_2325 as UInt64) { ($0 ^ UInt64($1)) &* 0x100_0000_01B3 }, radix: 16)
    }

    // MARK: Health

    private func health(of service: ServiceInstance, _ checksOfHost: [HealthCheck]) -> (ServiceHealth, JSONValue) {
        let documents = reader.ownDocuments
        let checks = checksOfHost.filter { ["", service.id].containsBytewise($0.serviceID) && $0.id != "serfHealth" }
        let health = checks.map(\.health).max() ?? .passing
        return (
            health,
            .members(
                ("AggregatedStatus", .string(health.rawValue)), ("Service", documents.agentService(service)),
                ("Checks", .array(checks.map(documents.agentCheck))))
        )
    }

    private func healthAnswer(_ health: ServiceHealth, _ value: JSONValue, _ request: ConsulRequest) -> Response {
        let status =
            switch health {
            case .passing: 200
            case .warning: 429
            case .critical, .maintenance: 503
            }
        let reason = HeaderField("x-consul-reason", health.rawValue)
        if request.query["format"] == "text" {
            return Self.response(status, contentType: "text/plain", fields: [reason], Array(health.rawValue.utf8))
        }
        return Self.response(status, contentType: "application/json", fields: [reason], Self.json(value, request))
    }

    private func unknownHealth(_ reason: String, isList: Bool, _ request: ConsulRequest) -> Response {
        let value = JSONValue.members(("AggregatedStatus", .string("critical")), ("Service", .null), ("Checks", .null))
        return Self.response(
            404, contentType: "application/json", fields: [HeaderField("x-consul-reason", reason)],
            Self.json(isList ? .array([]) : value, request))
    }
}
