import PatinaProtocol
import PatinaStore

/// Keeps the history of the members and the register of known hosts, and logs what becomes of hosts that are gone.
package final class RegisterController: Controller {
    /// A register of up to this many hosts is stored after each change. A larger one waits for the next review.
    private static let promptlyStoredHosts = 64
    private static let reviewInterval = Duration.seconds(3)

    package var history: MemberHistory

    init(_ history: MemberHistory) { self.history = history }

    package func handle(_ input: ControllerInput, in context: any ControllerContext) {
        switch input {
        case .started:
            context.wake(self, at: context.now + Self.reviewInterval)
            if let problem = context.view.removal { context.log(.error, problem) }
            // An earlier release did not record this, and the protocol may never hear of these members again.
            for host in context.hostStates().map(\.member.member) where host.state != .left {
                history.known.note(isExpected: true, of: host.record.actor)
            }
        case .timer:
            context.wake(self, at: context.now + Self.reviewInterval)
            // Health reports arrive without notice.
            context.announce(.review)
        case .review:
            let node = context.node
            // A member that departed before this node joined is known only from its health report.
            for (record, attributes) in node.reportedDepartures { history.note(record, attributes) }
            history.known.trim { node.member($0) != nil }
            store(in: context)
        case .membersChanged(let changes):
            let node = context.node
            history.show(changes) { node.member($0) }
            if history.known.hosts.count <= Self.promptlyStoredHosts { store(in: context) }
        case .notified(.removal(let news)): observe(news, in: context)
        default: break
        }
    }

    private func store(in context: any ControllerContext) {
        guard history.known.hasChanged else { return }
        history.known.hasChanged = false
        context.write(.ordinary) { [bytes = history.known.bytes] store, _ throws(StoreError) in
            try ClusterMemory.keep(knownHosts: bytes, in: store)
        } then: { [self] result, _ in
            if case .failure = result { history.known.hasChanged = true }
        }
    }

    private func observe(_ news: RemovalNotification, in context: any ControllerContext) {
        switch news {
        case .forgot(let member, let reason):
            var metadata = ["host": member.attributes.host ?? "", "actor": "\(member.record.actor)", "address": "\(member.record.address)"]
            switch reason {
            case .removed(let removal):
                metadata["by"] = removal.authorName
                context.log(.notice, removal.isPermanent ? "member was removed" : "member was forgotten by force-leave", metadata)
            case .replaced(let successor):
                metadata["by"] = "\(successor)"
                context.log(.notice, "member was replaced by one with its name", metadata)
            case .expired: context.log(.info, "member was forgotten", metadata)
            }
        case .removedFromCluster: if let problem = context.view.removal { context.log(.error, problem) }
        case .versionsLost(let writer, let versions):
            let new = history.known.note(lost: versions, of: writer)
            guard let first = new.min, let last = new.max else { return }
            context.log(
                .warning, "transactions were lost with their host, unless a member that is down has them",
                [
                    "host": history.known.hosts[writer]?.name ?? "", "actor": "\(writer)", "count": "\(new.count)",
                    "versions": first == last ? "\(first)" : "\(first) to \(last)",
                ])
            store(in: context)
        }
    }
}
