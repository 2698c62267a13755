import PatinaCore

/// A row of `consul_details` which says that a host name belongs to an agent.
///
/// The other tables cannot tell: an agent's rows look like those of `catalog/register`, and a member may have a row in `consul_nodes` too.
/// The claim outlives the member, so that its services never pass for external ones. Earlier releases ignore it.
enum AgentClaim {
    static let kind = "agent"
    /// Selects the claimed names.
    static let query = "SELECT node FROM consul_details WHERE kind = '\(kind)'"
    /// True if the name `?1` is claimed.
    static let exists = "?1 IN (\(query))"
    /// The services and checks that a claim covers, as `RowSource.mayBeAgent` does.
    static let rows = "coalesce(source, 'patina') = 'patina'"

    static func insertion(_ name: String) -> Statement {
        Statement(
            "INSERT INTO consul_details (node, kind, id) VALUES (?, '\(kind)', '') ON CONFLICT DO NOTHING", .positional([.text(name)]))
    }

    static func deletion(_ name: String, where condition: String = "true") -> Statement {
        Statement("DELETE FROM consul_details WHERE node = ?1 AND kind = '\(kind)' AND \(condition)", .positional([.text(name)]))
    }
}
