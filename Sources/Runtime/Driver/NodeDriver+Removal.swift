import PatinaAccess
import PatinaIO
import PatinaProtocol
import PatinaStore

extension NodeDriver.Start {
    /// It needs the transport's keys, and must precede the node's first event.
    mutating func loadDenials(_ configuration: RuntimeConfiguration) async throws(StoreError) {
        guard let file = configuration.denials else { return }
        let owner = Denials.Owner(actor: database.actor, keys: transport.memberKeys, bootstrap: configuration.bootstrap)
        denials = try await file.open(for: owner, memory: database.memory, in: writer)
        node.clusterIdentity = denials?.identity
    }
}

/// Adds what the transport knows about certificates to the register of known hosts.
extension NodeDriver {
    /// Called every few seconds.
    func noteObservedKeys() {
        guard let register = controllers?.register else { return }
        // Without mTLS, a server's key says nothing about who may connect.
        let verifiesClients = running?.transport.identity?.credentials?.verifiesClients == true
        for host in register.history.takeAnswered() where verifiesClients {
            register.history.known.note(observed: endpoint?.trust.certificates(at: host.address).map(\.key) ?? [], of: host.actor)
        }
    }

    func hostRegister() -> HostRegister {
        noteObservedKeys()
        notify(.review)
        var register = HostRegister()
        register.hosts = controllers?.knownHosts.sortedHosts.filter { $0.record.actor != actor } ?? []
        register.lostVersions = controllers?.knownHosts.lostVersions ?? [:]
        guard let credentials = running?.transport.identity?.credentials else { return register }
        (register.usesMutualTLS, register.ownKeys) = (credentials.verifiesClients, credentials.keys)
        register.refusingPeers = endpoint?.trust.revokedBy ?? []
        register.caKeys = Set(credentials.roots.map(\.key))
        for chain in [credentials.server, credentials.client] { register.caKeys.formUnion(chain.keys.dropFirst()) }
        for peer in (endpoint?.trust.certificates ?? [:]).values.joined() { register.caKeys.formUnion(peer.issuers) }
        return register
    }
}
