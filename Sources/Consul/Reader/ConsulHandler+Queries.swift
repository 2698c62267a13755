import PatinaCore
import PatinaJSON
import PatinaServices
import PatinaWeb

/// A path of Consul's prepared query API.
enum QueryRoute: Hashable, Sendable {
    case all
    case definition(id: String)
    case execute(String)
    case explain(String)

    /// - Parameter path: decoded.
    init?(_ path: String) {
        guard path.utf8.starts(with: "/v1/query".utf8) else { return nil }
        let rest = path.dropFirst("/v1/query".count)
        guard rest.isEmpty || rest.hasPrefix("/") else { return nil }
        let name = rest.dropFirst()
        if rest.isEmpty {
            self = .all
        } else if name.hasSuffix("/execute") {
            self = .execute(String(name.dropLast("/execute".count)))
        } else if name.hasSuffix("/explain") {
            self = .explain(String(name.dropLast("/explain".count)))
        } else {
            self = .definition(id: String(name))
        }
    }

    var methods: [String] {
        switch self {
        case .all: ["GET", "POST"]
        case .definition: ["GET", "PUT", "DELETE"]
        case .execute, .explain: ["GET"]
        }
    }

    /// Running a query reveals only instances, so it needs the rights to the catalog and none to the definitions.
    var isExecution: Bool { if case .execute = self { true } else { false } }
}

/// The routes of prepared queries.
extension ConsulHandler {
    func answer(_ route: QueryRoute, _ request: Request, _ exchange: Exchange, for caller: ServiceCaller?) {
        let client = Self.forwardedClient(request.head) ?? exchange.clientAddress
        do throws(Refusal) {
            let wanted = try ConsulRequest(request.head)
            try reader.check(.datacenters, wanted)
            guard reader.catalogue.isLoaded else { return exchange.respond(noLeaderResponse) }
            guard request.head.method == .get else { return change(route, request, exchange, for: caller) }
            let exchange = caller.map { exchange.relayed(revokedBy: $0.watch) } ?? exchange
            switch route {
            case .execute(let name): try execute(name, wanted, exchange, client: client)
            case .explain(let name):
                let body = JSONValue.object([.init("Query", Self.definition(try resolve(name)))] + queryState(wanted))
                exchange.respond(queryResponse(body, wanted, index: 1))
            case .all, .definition:
                let respond = { @Sendable in exchange.respond(definitions(route, wanted)) }
                guard let index = wanted.index else { return respond() }
                let hasWaited = BlockingQuery(exchange) { _ in respond() }
                    .wait(for: .queries, beyond: index, in: reader.catalogue, atMost: wanted.wait, on: loop, foreign: foreignIndexes)
                if !hasWaited { respond() }
            }
        } catch {
            exchange.respond(Self.text(error, fields: error.status == 404 ? Self.unknownState : []))
        }
    }

    // MARK: Reading

    private func definitions(_ route: QueryRoute, _ request: ConsulRequest) -> Response {
        // The node may have moved to another cluster while the request was blocked.
        guard reader.catalogue.isServing else { return noLeaderResponse }
        // The index is read first, so that it is never newer than the definitions.
        let index = reader.catalogue.index(of: .queries)
        let (queries, isCurrent) = (reader.catalogue.queries, reader.catalogue.availability.mayAnswerEmpty)
        guard case .definition(let id) = route else {
            guard isCurrent || !queries.all.isEmpty else { return noLeaderResponse }
            return queryResponse(.array(queries.all.map(Self.definition)), request, index: index)
        }
        guard let entry = queries.entry(id: id) else {
            guard isCurrent else { return noLeaderResponse }
            return Self.text(Self.queryRefusal(PreparedQueryError.notFound), fields: stateFields(index: index))
        }
        return queryResponse(.array([Self.definition(entry)]), request, index: index)
    }

    private func resolve(_ name: String) throws(Refusal) -> PreparedQuerySet.Entry {
        do throws(PreparedQueryError) { return try reader.catalogue.queries.resolve(name) } catch {
            throw error.kind == .notFound && !reader.catalogue.availability.mayAnswerEmpty ? .noLeader : Self.queryRefusal(error)
        }
    }

    private func execute(_ name: String, _ request: ConsulRequest, _ exchange: Exchange, client: Address?) throws(Refusal) {
        let limitText = request.query["limit"] ?? ""
        guard let limit = limitText.isEmpty ? 0 : Int(limitText) else {
            throw Refusal(400, "Bad limit: \"\(limitText)\" is not an integer")
        }
        guard ["0", "f", "false"].contains(request.query["connect"]?.lowercased() ?? "0") else {
            throw Refusal(501, "Patina has no service mesh")
        }
        let query = try resolve(name).query
        let near = request.query["near"].flatMap { $0.isEmpty ? nil : $0 }
        let make = { @Sendable () -> Response in
            var random = Random(seed: .random(in: 0...UInt64.max))
            let outcome = QueryExecutor(reader.catalogue, host: reader.host, datacenter: reader.datacenter)
                .execute(query, near: near, client: client, &random)
            guard let outcome else { return noLeaderResponse }
            let documents = ConsulDocuments(datacenter: reader.datacenter)
            let members: [JSONValue.Member] = [
                .init("Service", .string(query.service)),
                .init("Nodes", .array(outcome.instances.prefix(limit > 0 ? limit : .max).map(documents.healthEntry))),
                .init("DNS", .members(("TTL", .string(query.ttl)))), .init("Datacenter", .string(outcome.datacenter)),
                .init("Failovers", .integer(Int64(outcome.failovers))),
            ]
            return queryResponse(.object(members + queryState(request)), request, index: 1)
        }
        guard (reader.catalogue.service(query.service)?.instances.count ?? 0) > Self.fewInstances else { return exchange.respond(make()) }
        Task {
            guard let place = await budget.enter(isLong: true) else {
                return exchange.respond(Self.text(Refusal(503, "too many large responses are in progress: retry later")))
            }
            exchange.respond(make())
            withExtendedLifetime(place) {}
        }
    }

    /// The first address in `X-Forwarded-For`, as Consul uses it for `near=_ip`. It affects only the order of the result.
    private static func forwardedClient(_ head: RequestHead) -> Address? {
        guard let text = head.value(of: "x-forwarded-for")?.split(separator: ",").first,
            case .ip(let address) = ServiceAddress(String(text.filter { $0 != " " }))
        else { return nil }
        return address
    }

    private static func definition(_ entry: PreparedQuerySet.Entry) -> JSONValue {
        let indexes: [JSONValue.Member] = [
            .init("CreateIndex", .unsigned(entry.createIndex)), .init("ModifyIndex", .unsigned(entry.modifyIndex)),
        ]
        return .object(entry.query.members + indexes)
    }

    /// Consul repeats the state headers in these bodies.
    private func queryState(_ request: ConsulRequest) -> [JSONValue.Member] {
        let silence = self.silence
        return [
            .init("Index", .integer(1)), .init("LastContact", .integer(silence?.nanoseconds ?? 0)),
            .init("KnownLeader", .boolean(silence == nil)),
            .init("ConsistencyLevel", .string(request.consistency)), .init("NotModified", .boolean(false)), .init("Backend", .integer(0)),
            .init("ResultsFilteredByACLs", .boolean(false)),
        ]
    }

    private func queryResponse(_ body: JSONValue, _ request: ConsulRequest, index: UInt64) -> Response {
        Response(
            status: 200, contentType: "application/json", fields: catalogueFields(request, index: index),
            body: Self.json(body, request))
    }

    private static func queryRefusal(_ error: PreparedQueryError) -> Refusal {
        switch error.kind {
        case .malformed: Refusal(400, "Bad request: \(error.text)")
        case .invalid: Refusal(500, error.text)
        case .notFound: Refusal(404, error.text)
        }
    }

    // MARK: Writing

    private func change(_ route: QueryRoute, _ request: Request, _ exchange: Exchange, for caller: ServiceCaller?) {
        let writer = PreparedQueryWriter(registry, reader.catalogue)
        let perform = { @Sendable () async throws -> Void in
            guard case .definition(let id) = route else {
                let body = JSONValue.members(("ID", .string(try await writer.create(try Self.document(request)))))
                return exchange.respond(Self.response(200, contentType: "application/json", body.json()))
            }
            if request.head.method == .put {
                try await writer.update(id, try Self.document(request))
            } else {
                try await writer.delete(id)
            }
            exchange.respond(Self.response(200))
        }
        Task {
            do {
                if authenticator.isOpen { try await perform() } else { try await ServiceCaller.writing(for: caller, perform) }
            } catch let refusal as Refusal {
                exchange.respond(Self.text(refusal))
            } catch let error as PreparedQueryError {
                exchange.respond(Self.text(Self.queryRefusal(error)))
            } catch {
                exchange.respond(Self.text(Refusal(500, "\(error)")))
            }
        }
    }
}
