import PatinaProtocol
import PatinaStore

/// Stores what the node has learned for its next run: its cluster's identity, and the versions that no peer seems to have.
final class NodeStateController: Controller {
    /// The delay before changed absent versions are stored.
    private static let pause = Duration.seconds(2)

    func handle(_ input: ControllerInput, in context: any ControllerContext) {
        switch input {
        case .notified(.absentVersionsChanged): context.wake(self, at: context.now + Self.pause)
        case .timer:
            // After a failure they are written with the next change.
            context.write(.ordinary) { [versions = context.node.absentVersions] store, _ throws(StoreError) in try store.keep(versions) }
        case .notified(.clusterIdentityChanged(let identity)):
            context.write(.ordinary) { store, _ throws(StoreError) in
                try ClusterMemory.keep(identity, in: store)
            } then: { result, context in
                // The next run learns the identity from its peers.
                guard case .failure(let failure) = result, failure != .closed else { return }
                context.log(.warning, "failed to record the cluster's identity", ["reason": "\(failure)"])
            }
        default: break
        }
    }
}
