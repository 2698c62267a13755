/// What a node has to say beside its effects.
///
/// Programs switch over all kinds of `Effect`, so those stay as they are. This type is the one that grows: its kinds are known within the
/// package only. News follow from the events as effects do, and are not written to event logs.
package enum News: Hashable, Sendable {
    /// The node has everything that its peers knew at some moment since its start. Said once.
    case caughtUp
    /// Something of another cluster has come from an address that was not the last one.
    case strangerHeard(Address)
    /// A comparison of rows has found something, or has come to its end.
    indirect case audited(AuditStatus)
    /// `Node.absentVersions` are others.
    case absenceChanged
    /// The store has to do this, and to try again until it has.
    indirect case part(Parting)
    /// A copy of the database is taken or given, or is not.
    indirect case copy(CopyNews)
}

/// What the node has said last, so that it says nothing twice.
struct Newsdesk {
    var isLevel = false
    var audit: (findings: UInt64, passes: UInt64) = (0, 0)
    var absentRevision = 0
    var partings = Partings()
}

extension Node {
    /// Says what the event that was just handled has changed.
    mutating func tellNews(into effects: inout Effects) {
        if desk.absentRevision != sync.absent.revision {
            desk.absentRevision = sync.absent.revision
            effects.append(news: .absenceChanged)
        }
        if !desk.isLevel, isCaughtUpNow {
            desk.isLevel = true
            effects.append(news: .caughtUp)
        }
        if membership.clones.hasEvidence { tellPartings(into: &effects) }
        if desk.audit != (sync.audit.status.findings, sync.audit.status.passes) {
            desk.audit = (sync.audit.status.findings, sync.audit.status.passes)
            effects.append(news: .audited(sync.audit.status))
        }
    }

    private mutating func tellPartings(into effects: inout Effects) {
        if let twin = membership.twin, let life = configuration.attributes.life {
            let own = MemberRecord(actor: configuration.actor, address: configuration.address, generation: configuration.generation)
            if let parting = desk.partings.meet(twin, beside: own, life) { effects.append(news: .part(parting)) }
        }
        for parting in desk.partings.hear(of: membership.copies) { effects.append(news: .part(parting)) }
    }
}
