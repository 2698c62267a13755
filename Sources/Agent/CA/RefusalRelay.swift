import PatinaAccess
import PatinaProtocol
import Synchronization

/// Passes a refusal from the enrollment channel to the node's controllers, which treat it like one from a gossip handshake.
final class RefusalRelay: Controller, Sendable {
    private struct Refusal: Sendable {
        let address: Address
        let key: PublicKeyID
    }

    /// One refusal is enough to keep the host unready, so only the latest waits.
    private let pending = Mutex<Refusal?>(nil)

    /// Takes effect at the controllers' next review.
    func report(from address: Address, key: PublicKeyID) { pending.withLock { $0 = Refusal(address: address, key: key) } }

    func handle(_ input: ControllerInput, in context: any ControllerContext) {
        guard case .review = input, let refusal = pending.withLock({ $0.take() }) else { return }
        (context as? ControllerSet)?.peerAnswered(from: refusal.address, key: refusal.key, isRefusal: true, now: context.now)
    }
}
