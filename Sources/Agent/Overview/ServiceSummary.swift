import PatinaJSON
import PatinaProtocol
import PatinaStore

/// The services on the cluster page, with the health that DNS and the Consul API report.
struct ServiceSummary: Sendable {
    /// The most services that are listed, least healthy first. All are counted.
    private static let limit = 500

    static let query = Statement(
        """
        SELECT substr(name, 1, \(ClusterOverview.Limits.text)) AS name, count(*) AS instances, sum(healthy) AS healthy,
            count(DISTINCT node) AS hosts, count(*) OVER () AS total
        FROM \(ServiceInstanceSchema.name) AS instance GROUP BY instance.name ORDER BY avg(instance.healthy), 1 LIMIT \(limit)
        """)

    /// The rows of `query`.
    let records: [JSONValue]

    func json(for rights: Rights) -> JSONValue {
        guard rights.mayRead(ServiceInstanceSchema.name) else { return .members(("count", .null), ("items", .null)) }
        let items = records.map { JSONValue.object($0.fields("name", "instances", "healthy", "hosts")) }
        return .members(("count", records.first?["total"] ?? .integer(0)), ("items", .array(items)))
    }
}

extension JSONValue {
    /// These members of an object. A missing one is null.
    func fields(_ keys: String...) -> [Member] { keys.map { Member($0, self[$0] ?? .null) } }
}
