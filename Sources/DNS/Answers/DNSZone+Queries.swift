import PatinaCore
import PatinaServices

/// The names of prepared queries, `NAME.query.consul`. Their answers are ordered and depend on the client, so they are not cached.
extension DNSZone {
    /// The maximum number of instances in an answer.
    private static let queryInstances = 256

    /// - Parameter labels: those before `query`.
    func preparedQuery(_ labels: [String], _ type: DNSType, from client: Address?, in zone: DNSName) -> PreparedAnswer {
        var name = labels.joined(separator: ".")
        // RFC 2782: `_NAME._tcp`, whose protocol is ignored.
        if labels.count >= 2, labels[0].hasPrefix("_"), labels[labels.count - 1].hasPrefix("_") {
            name = String(labels.dropLast().joined(separator: ".").dropFirst())
        }
        let queries = catalogue.queries
        func empty() -> PreparedAnswer {
            .records(queries.hasNames(below: labels.joined(separator: ".")) ? noRecords(in: zone) : nothing(in: zone))
        }
        let failure = PreparedAnswer.records(DNSAnswer(code: .failure, isAuthoritative: false))
        let query: PreparedQuery
        do throws(PreparedQueryError) { query = try queries.resolve(name).query } catch {
            return error.kind == .notFound ? empty() : failure
        }
        var random = Random(seed: .random(in: 0...UInt64.max))
        let executor = QueryExecutor(catalogue, host: host, datacenter: settings.datacenter)
        guard let found = executor.execute(query, client: client, &random)?.instances else { return failure }
        guard !found.isEmpty else { return empty() }
        let ttl = query.ttlSeconds ?? settings.ttl(of: query.service.lowercased())
        var answer = DNSAnswer()
        switch type {
        case .srv: addServices(Array(found.prefix(Self.queryInstances)), ttl, in: zone, to: &answer)
        case .a, .aaaa, .any, .txt:
            // The limit applies afterwards, because the first instances may all have addresses of the other family.
            let aliases = addAddresses(found, type, ttl, in: zone, to: &answer)
            if answer.answers.isEmpty, let first = aliases.first { answer.answers = [DNSRecord(ttl: ttl, content: .alias(first))] }
            let limit = settings.addressLimit > 0 ? min(settings.addressLimit, Self.queryInstances) : Self.queryInstances
            answer.answers = Array(answer.answers.prefix(limit))
        default: break
        }
        if answer.answers.isEmpty { answer.authority = noRecords(in: zone).authority }
        answer.isForClient = query.near == "_ip"
        return .records(answer)
    }
}
