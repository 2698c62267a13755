/// What the bearer of a named token may do, table by table. Wherever rights are optional, nil is everything.
package struct Rights: Hashable, Sendable {
    /// Tables and views by name, compared as SQLite does: whatever the case of ASCII letters.
    package enum Tables: Hashable, Sendable {
        case all
        /// In lower case and ascending order.
        case named([String])
    }

    /// The token's, for the log of writes and for errors.
    package var name: String
    package var read = Tables.named([])
    package var write = Tables.named([])
    /// Subscriptions, updates and the feed of changes.
    package var follow = Tables.named([])
    /// The node's own tables, and what doors tell of the node and the cluster.
    package var administers = false

    package init(name: String) { self.name = name }
}
