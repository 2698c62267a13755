import PatinaCore
import PatinaJSON
import PatinaServices

/// Builds the JSON for the read routes of Consul's API from the service catalog.
struct ConsulReader: Sendable {
    typealias Refusal = ConsulRequest.Refusal

    let catalogue: ServiceCatalogue
    /// The name of this host.
    let host: String
    let datacenter: String
    /// The local registrations.
    let given: RegisteredDefinitions
    /// The addresses of the agent's DNS server.
    var dns: [Address] = []

    /// The documents for the `/v1/agent` routes.
    var ownDocuments: ConsulDocuments { ConsulDocuments(datacenter: datacenter, given: given) }

    /// The topic that a blocking query on this route waits for; nil if the route never blocks.
    func topic(of route: ConsulRoute) -> CatalogueTopic? {
        switch route {
        // There is no service mesh, so its lists are always empty.
        case .services, .mesh: .services
        case .nodes: .nodes
        case .service(let name): .instances(name.lowercased())
        case .node(let name), .nodeServices(let name): .node(name.lowercased())
        case .health(let name): .health(name.lowercased())
        case .checks(let name): .serviceChecks(name.lowercased())
        case .nodeChecks(let name): .nodeChecks(name.lowercased())
        case .state, .tallies: .checks
        case .events, .others: .nothing
        case .datacenters, .leader, .peers, .members, .agent, .agentServices, .agentChecks, .agentService,
            .serviceHealth, .serviceHealthByName:
            nil
        }
    }

    /// Validates a request before it reads or blocks.
    func check(_ route: ConsulRoute, _ request: ConsulRequest) throws(Refusal) {
        if request.region == nil { try check(datacenter: request.query["dc"]) }
        switch route {
        case .service(""), .health(""), .checks(""): throw Refusal(400, "Bad request: Missing service name")
        case .node(""), .nodeServices(""), .nodeChecks(""): throw Refusal(400, "Bad request: Missing node name")
        case .state(""): throw Refusal(400, "Bad request: Missing check state")
        default: _ = try filter(route, request)
        }
    }

    func check(datacenter wanted: String?) throws(Refusal) {
        if let wanted, !wanted.isEmpty, wanted.lowercased() != datacenter.lowercased() { throw Refusal(500, "No path to datacenter") }
    }

    private func filter(_ route: ConsulRoute, _ request: ConsulRequest) throws(Refusal) -> FilterExpression? {
        guard let text = request.query["filter"], !text.isEmpty else { return nil }
        let shape: FilterShape
        switch route {
        case .nodes: shape = .node
        case .service: shape = .catalogueService
        case .node, .nodeServices, .agentServices: shape = .service
        case .health: shape = .healthEntry
        case .checks, .nodeChecks, .state, .agentChecks: shape = .check
        default: return nil
        }
        do throws(FilterError) {
            return try FilterExpression(text, for: shape)
        } catch {
            throw Refusal(500, "Failed to create boolean expression evaluator: \(error)")
        }
    }

    // MARK: Answers

    /// A node whose copy is out of date gives the answers that it has, and an error in place of an empty one.
    func answer(_ route: ConsulRoute, _ request: ConsulRequest) throws(Refusal) -> JSONValue {
        let isCurrent = catalogue.availability.mayAnswerEmpty
        let answer = try document(route, request)
        guard !isCurrent, let topic = topic(of: route), topic != .nothing else { return answer }
        if case .mesh = route { return answer }
        guard answer != .null, answer != .array([]), answer != .object([]), answer != Self.unknownNode else { throw .noLeader }
        return answer
    }

    private static let unknownNode = JSONValue.members(("Node", .null), ("Services", .null))

    private func document(_ route: ConsulRoute, _ request: ConsulRequest) throws(Refusal) -> JSONValue {
        let documents = ConsulDocuments(datacenter: datacenter)
        let isWanted = Self.nodeFilter(request)
        func passed(_ elements: [JSONValue]) throws(Refusal) -> [JSONValue] {
            guard let filter = try filter(route, request) else { return elements }
            do throws(FilterError) { return try filter.passed(of: elements) } catch { throw Refusal(500, error.description) }
        }
        func checks(_ all: [HealthCheck]?) throws(Refusal) -> JSONValue {
            guard let all else { throw .noLeader }
            let wanted = isWanted.map { isWanted in all.filter { isWanted(catalogue.node($0.node) ?? ServiceNode(name: $0.node)) } }
            let ordered = sorted(wanted ?? all, by: request) { catalogue.node($0.node) ?? ServiceNode(name: $0.node) }
            return .array(try passed(ordered.map(documents.check)))
        }
        switch route {
        case .datacenters: return .array([.string(datacenter)])
        case .services:
            return .object(
                catalogue.services(on: isWanted).map { service in .init(service.name, .array(service.tags.map { .string($0) })) })
        case .nodes:
            let nodes = catalogue.nodes().filter { isWanted?($0) ?? true }
            return .array(try passed(sorted(nodes, by: request, { $0 }).map(documents.node)))
        case .service(let name):
            let all = (catalogue.service(name)?.registered ?? []).filter(Self.instanceFilter(request))
            if all.contains(where: \.lacksHost) { throw .noLeader }
            return .array(try passed(sorted(all, by: request) { $0.node }.map(documents.catalogueEntry)))
        case .node(let name):
            guard let node = catalogue.node(name) else { return .null }
            let services = try passed(catalogue.instances(on: name).map { documents.service($0, on: node) })
            return .members(
                ("Node", documents.node(node)), ("Services", .object(services.map { .init($0["ID"]?.string ?? "", $0) })))
        case .nodeServices(let name):
            guard let node = catalogue.node(name) else { return Self.unknownNode }
            let services = try passed(catalogue.instances(on: name).map { documents.service($0, on: node) })
            return .members(("Node", documents.node(node)), ("Services", .array(services)))
        case .health(let name):
            let wanted = try health(of: name, request, filter(route, request), documents)
            return .array(sorted(wanted, by: request) { $0.node }.map(documents.healthEntry))
        case .checks(let name): return try checks(catalogue.checks(ofService: name))
        case .nodeChecks(let name): return try checks(catalogue.servedChecks(on: name))
        case .state(let state): return try checks(catalogue.servedChecks()?.filter { state == "any" || $0.status == state })
        case .tallies: return .object(catalogue.services().map { .init($0.name, tally(of: $0.name)) })
        case .mesh, .events, .others: return .array([])
        case .leader: return .string(catalogue.node(host)?.member.map { "\($0.address)" } ?? "")
        case .peers: return .array(catalogue.nodes().compactMap(\.member).filter(\.isPresent).map { .string("\($0.address)") })
        case .members: return .array(catalogue.nodes().filter { $0.member != nil }.map(documents.member))
        case .agent:
            let node = catalogue.node(host) ?? ServiceNode(name: host)
            return documents.agent(
                node, services: catalogue.instances(on: host).count, checks: catalogue.checks(on: host).count { $0.id != "serfHealth" },
                dns: dns)
        case .agentServices:
            return .object(
                try passed(catalogue.instances(on: host).map(ownDocuments.agentService)).map { .init($0["ID"]?.string ?? "", $0) })
        case .agentChecks:
            let own = catalogue.checks(on: host).filter { $0.id != "serfHealth" }
            return .object(try passed(own.map(ownDocuments.ownCheck)).map { .init($0["CheckID"]?.string ?? "", $0) })
        case .agentService, .serviceHealth, .serviceHealthByName: preconditionFailure("handled by ConsulHandler")
        }
    }

    private func tally(of service: String) -> JSONValue {
        let instances = catalogue.service(service)?.instances ?? []
        return .object(
            ServiceHealth.allCases.map { health in .init(health.rawValue, .integer(Int64(instances.count { $0.health == health }))) })
    }

    private func health(
        of service: String, _ request: ConsulRequest, _ filter: FilterExpression?, _ documents: ConsulDocuments
    ) throws(Refusal) -> [ServiceView.Instance] {
        let (view, isWanted) = (catalogue.service(service), Self.instanceFilter(request))
        var work = 0
        let found = try catalogue.instances(of: view, upTo: request.onlyPassing ? .passing : .warning) { (instance) throws(Refusal) in
            guard isWanted(instance) else { return false }
            do throws(FilterError) { return try filter?.passes(documents.healthEntry(instance), &work) ?? true } catch {
                throw Refusal(500, error.description)
            }
        }
        guard let instances = found else { throw .noLeader }
        return request.onlyPassing ? instances.filter { $0.health == .passing } : instances
    }

    /// `?tag` and `?node-meta`
    private static func instanceFilter(_ request: ConsulRequest) -> (ServiceView.Instance) -> Bool {
        let (tags, isWanted) = (request.query.values("tag").map { $0.lowercased() }, nodeFilter(request))
        return { instance in
            if request.onlyConnect, instance.service.details?.fields["Connect"] == nil { return false }
            let own = tags.isEmpty ? [] : instance.service.tags.map { $0.lowercased() }
            return tags.allSatisfy { !$0.isEmpty && own.containsBytewise($0) } && isWanted?(instance.node) ?? true
        }
    }

    /// `?node-meta=key:value`; a host must match all pairs.
    private static func nodeFilter(_ request: ConsulRequest) -> ((ServiceNode) -> Bool)? {
        let wanted = request.query.values("node-meta").map { text in
            let parts = text.split(separator: ":", maxSplits: 1, omittingEmptySubsequences: false)
            return MetaEntry(String(parts[0]), parts.count > 1 ? String(parts[1]) : "")
        }
        if let region = request.region { return { node in node.isIn(region: region) && wanted.allSatisfy(node.meta.contains) } }
        return wanted.isEmpty ? nil : { node in wanted.allSatisfy(node.meta.contains) }
    }

    /// The order that `?near=` asks for, if any.
    private func order(_ request: ConsulRequest) -> DistanceOrder? {
        request.query["near"].flatMap { DistanceOrder(near: $0, host: host, catalogue) }
    }

    private func sorted<Element>(_ elements: [Element], by request: ConsulRequest, _ node: (Element) -> ServiceNode) -> [Element] {
        order(request)?.sorted(elements, by: node) ?? elements
    }
}
