import PatinaStore

/// A node that can hold the bearer of a named token to its rights.
package protocol Restricting: AgentBackend {
    /// The same node, whose `transact`, `query`, `subscribe`, `follow` and `followChanges` hold to `rights`. It is cheap: one for each
    /// request will do. What else it tells is not restricted: doors ask `Rights.administers`.
    ///
    /// A refusal for lack of rights has `isForbidden` (`StoreError`, `SubscriptionRefusal`). A table that the bearer may not know is
    /// refused as one that does not exist, and both are forbidden.
    ///
    /// The one token for everything is `Rights.everything`: nothing is checked, and the log of writes has its name. What is written
    /// through the node itself stands there as `Rights.nobody`.
    func restricted(to rights: Rights) -> any AgentBackend
}
