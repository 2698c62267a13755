import PatinaCore
import PatinaJSON
import PatinaServices
import PatinaWeb

/// The routes through which applications register with their local Consul agent.
extension ConsulHandler {
    /// Performs a change and sends the response.
    func perform(_ action: ConsulAction, _ request: Request, _ exchange: Exchange, for caller: ServiceCaller?) {
        Task {
            do {
                if !authenticator.isOpen {
                    try await ServiceCaller.writing(for: caller) { try await perform(action, request) }
                } else {
                    try await perform(action, request)
                }
                let isConfirmed = Self.isConfirmed(action)
                exchange.respond(
                    Self.response(200, contentType: isConfirmed ? "application/json" : nil, isConfirmed ? Array("true".utf8) : []))
            } catch let refusal as Refusal {
                exchange.respond(Self.text(refusal))
            } catch let fault as RegistryError {
                exchange.respond(Self.text(Self.refusal(fault)))
            } catch {
                exchange.respond(Self.text(Refusal(500, "\(error)")))
            }
        }
    }

    private static func refusal(_ fault: RegistryError) -> Refusal {
        switch fault.kind {
        case .refused: Refusal(400, "Bad request: \(fault)")
        case .unknown: Refusal(404, fault.description)
        case .failed: Refusal(500, fault.description)
        }
    }

    /// Whether the response body is `true` rather than empty.
    private static func isConfirmed(_ action: ConsulAction) -> Bool { action == .registerForeign || action == .deregisterForeign }

    private func perform(_ action: ConsulAction, _ request: Request) async throws {
        let query = QueryPairs(request.head.query)
        for name in ["ns", "partition"] where !["", "default"].contains(query[name] ?? "") {
            throw Refusal(400, "Bad request: Invalid query parameter: \"\(name)\" - it is a Consul Enterprise feature")
        }
        switch action {
        case .register:
            let replaces = try ConsulRequest.flag("replace-existing-checks", in: query)
            try await registry.register(try ServiceDefinition(try Self.document(request)), for: .caller, replacesChecks: replaces)
        case .registerCheck: try await registry.register(try CheckDefinition(try Self.document(request)))
        case .registerForeign: try await registry.registerForeign(try catalogueDocument(request, query))
        case .deregisterForeign: try await registry.deregisterForeign(try catalogueDocument(request, query))
        case .deregister(let id): try await registry.deregister(id)
        case .deregisterCheck(let id): try await registry.deregisterCheck(id)
        case .nodeMaintenance: try await registry.setMaintenance(of: nil, try Self.isEnabled(query), reason: query["reason"] ?? "")
        case .maintenance(let id):
            guard !id.isEmpty else { throw Refusal(400, "Bad request: Missing service ID") }
            try await registry.setMaintenance(of: id, try Self.isEnabled(query), reason: query["reason"] ?? "")
        case .forceLeave(let node):
            // As in Consul, only the presence of the parameter counts.
            try await registry.forceLeave(node, prunes: query["prune"] != nil)
        case .report(let kind, let check):
            let status = ["pass": ServiceHealth.passing, "warn": .warning][kind] ?? .critical
            try await registry.report(check, CheckResult(status, query["note"] ?? ""))
        case .update(let check):
            let document = try Self.document(request)
            let name = document.member(like: "Status")?.string ?? ""
            guard let status = ServiceHealth(rawValue: name), status != .maintenance else {
                throw Refusal(400, "Bad request: Invalid check status: '\(name)'")
            }
            let output = Array((document.member(like: "Output")?.string ?? "").utf8)
            let limit = 4_096
            let note = output.count > limit ? " ... (captured \(limit) of \(output.count) bytes)" : ""
            try await registry.report(check, CheckResult(status, String(decoding: output.prefix(limit), as: UTF8.self) + note))
        }
    }

    static func document(_ request: Request) throws(Refusal) -> JSONValue {
        do throws(JSONError) {
            return try JSONValue(json: request.body)
        } catch {
            throw Refusal(400, "Bad request: Request decode failed: \(error)")
        }
    }

    private static func isEnabled(_ query: QueryPairs) throws(Refusal) -> Bool {
        guard let text = query["enable"], !text.isEmpty else { throw Refusal(400, "Bad request: Missing value for enable") }
        guard let value = ConsulRequest.truth(text) else { throw Refusal(400, "Bad request: Invalid value for enable") }
        return value
    }

    /// The body of a change to the catalog, which must not be meant for another datacenter.
    private func catalogueDocument(_ request: Request, _ query: QueryPairs) throws(Refusal) -> JSONValue {
        let document = try Self.document(request)
        for wanted in [query["dc"], document.member(like: "Datacenter")?.string] { try reader.check(datacenter: wanted) }
        return document
    }
}
