/// Collects evidence that another process runs, or ran, on a clone of this node's database and so shares its actor ID.
struct CloneDetector: Sendable {
    private static let formerClonesLimit = 64

    /// How often a process at another address has claimed a newer generation of this node's actor.
    private var takeovers = 0
    private var candidate: Membership.Twin?
    /// Clones that have since taken an actor ID of their own, newest last.
    private(set) var formerClones: [FormerIdentity] = []

    /// The running clone. One takeover may come from an earlier run of this node, but only a live process can take over twice.
    var clone: Membership.Twin? { takeovers >= 2 ? candidate : nil }

    var hasEvidence: Bool { takeovers > 0 || !formerClones.isEmpty }

    /// Examines a claim about this node's own actor.
    mutating func observe(_ claim: MemberClaim, own: MemberRecord) {
        guard claim.record.address != own.address, claim.record.generation >= own.generation else { return }
        if let life = (try? MemberAttributes(bytes: claim.attributes))?.life {
            candidate = Membership.Twin(record: claim.record, life: life)
        }
        if claim.record.generation > own.generation { takeovers += 1 }
    }

    /// Examines another member's attributes, which may say that it began as a clone of this node.
    mutating func observe(_ attributes: MemberAttributes, own: ActorID) {
        guard let former = attributes.former, former.actor == own, !formerClones.contains(former) else { return }
        if formerClones.count == Self.formerClonesLimit { formerClones.removeFirst() }
        formerClones.append(former)
    }
}
