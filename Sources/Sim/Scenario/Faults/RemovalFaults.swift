/// Makes an operator remove hosts from the cluster, or have dead ones forgotten.
package struct RemovalAction: FaultAction {
    package enum Manner: Sendable {
        case forget
        /// Without mTLS, there are no keys to revoke.
        case remove(revokesKeys: Bool)
    }

    package let manner: Manner
    package let nodes: [Int]
    /// The nodes that the operator tries, in order.
    package let authors: [Int]
}

extension FaultKind {
    static let author = FaultKey("by", .selector, .selector(.all), "the command runs on the first of these nodes that is running")

    /// The fault kinds that write removal records.
    static let removals: [FaultKind] = [
        FaultKind(
            "remove", "an operator removes the hosts; they keep running, and the checks of the cluster leave them out",
            keys: [.select, author, FaultKey("revoke", .word(["yes", "no"]), .word("yes"), "`no`: the cluster has no mTLS")], lasts: false,
            engines: [.sim, .live]
        ) { planning in
            let manner = RemovalAction.Manner.remove(revokesKeys: planning.word("revoke") == "yes")
            return planning.whole(RemovalAction(manner: manner, nodes: planning.nodes(), authors: planning.nodes("by")))
        },
        FaultKind(
            "force-leave", "an operator has the hosts forgotten if they are down; they may return", keys: [.select, author], lasts: false,
            engines: [.sim, .live]
        ) { planning in
            planning.whole(RemovalAction(manner: .forget, nodes: planning.nodes(), authors: planning.nodes("by")))
        },
    ]
}

extension Scenario {
    package var removesHosts: Bool { faults.contains { fault in FaultKind.removals.contains { $0.name == fault.kind } } }
}
