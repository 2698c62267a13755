import PatinaProtocol

extension Denials {
    /// The first denial file of a host that joins with this key, so that it refuses revoked hosts before its first sync.
    package static func file(ofJoining key: PublicKeyID, revocations: [ClusterRecord]) -> [UInt8] {
        var denials = Denials()
        // The host has no actor ID yet. Its key keeps the revocations from passing to another host on this machine.
        denials.owner = Owner(actor: ActorID(high: 0, low: 0), keys: [key], bootstrap: [])
        denials.records = DenialRecords(revocations)
        return denials.bytes
    }
}
