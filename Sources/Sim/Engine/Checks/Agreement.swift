import PatinaProtocol

/// The goal `converged`: all live nodes have the same versions and the same rows.
package enum Agreement {
    /// Describes how the live nodes differ, or returns nil. Rows are compared only once the ledgers are equal.
    package static func difference(in cluster: some ClusterView) -> String? { difference(between: cluster.observed, in: cluster) }

    /// Describes how the given nodes differ, or returns nil.
    static func difference<Cluster: ClusterView>(between nodes: [Cluster.Observed], in cluster: Cluster) -> String? {
        let ledgers = nodes.compactMap { node in node.ledger.map { (node: node.index, digest: $0.fingerprint) } }
        if let difference = difference(in: "the ledgers", among: ledgers) { return difference }
        var contents: [(node: Int, digest: Fingerprint)] = []
        for node in nodes {
            do throws(UnreadableContent) {
                if let digest = try cluster.contentDigest(at: node) { contents.append((node.index, digest)) }
            } catch {
                return "node:\(node.index) cannot be read: \(error.reason)"
            }
        }
        return difference(in: "the rows", among: contents)
    }

    /// Names two nodes whose digests differ and counts the distinct digests. Returns nil if all are equal.
    static func difference(in what: String, among nodes: [(node: Int, digest: Fingerprint)]) -> String? {
        guard let first = nodes.first, let other = nodes.first(where: { $0.digest != first.digest }) else { return nil }
        let groups = Set(nodes.map(\.digest)).count
        let minority = nodes.count(where: { $0.digest != first.digest })
        return "\(what) differ: \(groups) groups; \(minority) of \(nodes.count) nodes, including node:\(other.node), "
            + "differ from node:\(first.node)"
    }
}
