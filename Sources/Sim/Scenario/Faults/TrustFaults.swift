import PatinaProtocol

/// Runs an operator's command about the cluster's CA or its join tokens.
package struct TrustAction: FaultAction {
    package enum Command: Sendable {
        case addSigners([Int])
        case removeSigners([Int])
        case rotate(timeout: Duration)
        case createToken(isSingleUse: Bool)
        case revokeToken
    }

    package let command: Command
    /// The nodes that the operator tries, in order.
    package let authors: [Int]
}

/// Stops some nodes, and lets new machines at their addresses join with the newest token.
package struct JoinAction: FaultAction {
    package let nodes: [Int]
    package let reusesName: Bool
    /// If true, a machine that holds the only copy of some data is not replaced.
    package let losesNothing: Bool
}

extension FaultKind {
    /// The fault kinds that need `ca.lifetime`.
    package static let trust: [FaultKind] = [
        command("add-signer", "an operator makes the nodes signers, on a host that has the root key", keys: [.select]) {
            .addSigners($0.nodes())
        },
        command("remove-signer", "an operator revokes the nodes' intermediate CAs, except for the last signer's", keys: [.select]) {
            .removeSigners($0.nodes())
        },
        command(
            "rotate-ca", "an operator starts or resumes a CA rotation, on a signer or a host that has the root key",
            keys: [FaultKey("timeout", .duration, .duration(.seconds(20)), "how long each step waits for hosts")]
        ) { .rotate(timeout: $0.duration("timeout")) },
        command(
            "create-join-token", "an operator creates a join token",
            keys: [FaultKey("uses", .word(["many", "one"]), .word("many"), "`one`: a single-use token, which only a signer can create")]
        ) { .createToken(isSingleUse: $0.word("uses") == "one") },
        command("revoke-join-token", "an operator revokes the newest join token", keys: []) { _ in .revokeToken },
        FaultKind(
            "join",
            "the machine stops, and a new one at its address joins with the newest token; if that has not succeeded when the fault "
                + "ends, the old machine restarts",
            keys: [.select, FaultKey("name", .word(["new", "reused"]), .word("new"), "the host name of the new machine"), .loses],
            engines: [.sim, .live]
        ) { planning in
            let (reusesName, losesNothing) = (planning.word("name") == "reused", planning.word("loses") == "nothing")
            return planning.whole(JoinAction(nodes: planning.nodes(), reusesName: reusesName, losesNothing: losesNothing))
        },
    ]

    private static func command(
        _ name: String, _ summary: String, keys: [FaultKey], _ command: @escaping @Sendable (inout FaultPlanning) -> TrustAction.Command
    ) -> FaultKind {
        FaultKind(name, summary, keys: keys + [author], lasts: false, engines: [.sim, .live]) { planning in
            let action = TrustAction(command: command(&planning), authors: planning.nodes("by"))
            return planning.whole(action)
        }
    }
}
