import PatinaAgent
import PatinaTOML
import PatinaTrust

/// The certificates of a live run (a scenario on real agents): its own CA, and a server and a client certificate for each agent, so that
/// all connections use mTLS. Agents that are affected by an expiry fault also get expired certificates.
struct AgentCertificates: Sendable {
    let files: AgentFiles

    private enum State: String { case valid, expired }

    /// How long ago the expired certificates expired. Clocks on one machine differ by less.
    private static let expiredSince = Duration.seconds(60)
    private static let names = [
        Certificates.serverCertificateFile, Certificates.serverKeyFile, Certificates.clientCertificateFile, Certificates.clientKeyFile,
    ]

    private var caFolder: String { files.root + "/authority" }

    /// Generates all certificates.
    ///
    /// - Parameter expiring: the agents that also get expired certificates.
    func make(_ addresses: LoopbackPlan, expiring: Set<Int>) throws(LiveError) {
        try AgentFiles.makeDirectory(caFolder)
        let ca = AgentConfiguration.KeyPair(
            certificate: "\(caFolder)/\(Certificates.caCertificateFile)",
            key: "\(caFolder)/\(Certificates.caKeyFile)")
        do {
            try Certificates.generateCA(certificate: ca.certificate, key: ca.key)
            for node in 0..<files.nodes {
                for state in expiring.contains(node) ? [State.valid, .expired] : [.valid] {
                    let folder = folder(node, state)
                    try AgentFiles.makeDirectory(folder)
                    let validity = state == .expired ? .zero - Self.expiredSince : nil
                    // Peers verify the address that they connect to.
                    let host = addresses.advertised(node).description.split(separator: ":")[0]
                    try Certificates.generateServer(
                        hosts: [String(host)], ca: ca, certificate: "\(folder)/\(Certificates.serverCertificateFile)",
                        key: "\(folder)/\(Certificates.serverKeyFile)", validity: validity)
                    try Certificates.generateClient(
                        ca: ca, certificate: "\(folder)/\(Certificates.clientCertificateFile)",
                        key: "\(folder)/\(Certificates.clientKeyFile)", validity: validity)
                }
                try install(.valid, at: node)
            }
        } catch let error as LiveError {
            throw error
        } catch {
            throw LiveError("cannot generate the agents' certificates: \(error)")
        }
    }

    /// The configuration that `patina init` writes for a machine. The agent uses only the certificates next to it.
    static func setupFile(in machine: String) -> String { machine + "/tls/init.toml" }

    /// Sets up agent 0 as `patina init cluster` does, and the others with invitations.
    func foundCluster(_ addresses: LoopbackPlan, lifetimeSeconds: Int) throws(LiveError) {
        guard let lifetime = CertificateLifetime(seconds: lifetimeSeconds) else {
            throw LiveError("ca.lifetime must be \(CertificateLifetime.form)")
        }
        func setup(_ node: Int) -> HostSetup {
            var setup = HostSetup(configurationFile: Self.setupFile(in: files.folder(node)))
            (setup.database, setup.adminSocket, setup.listen) = (files.database(node), files.adminSocket(node), addresses.bound(node))
            setup.settings = [ConfigurationEntry("gossip.host_name", text: files.hostName(node))]
            return setup
        }
        do {
            _ = try setup(0).found(at: HostAndPort(addresses.advertised(0)), names: [], lifetime: lifetime)
            let first = try AgentConfiguration.load(file: setup(0).configurationFile, environment: [:])
            for node in 1..<files.nodes {
                _ = try setup(node).join(by: Invitation(for: HostAndPort(addresses.advertised(node)), names: [], by: first, caKey: nil))
            }
        } catch {
            throw LiveError("cannot set up the cluster's CA: \(error)")
        }
    }

    /// The agent's next process presents expired certificates.
    func expire(_ node: Int) throws(LiveError) { try install(.expired, at: node) }

    /// The agent's next process presents valid certificates again.
    func renew(_ node: Int) throws(LiveError) { try install(.valid, at: node) }

    /// The section of an agent's configuration.
    ///
    /// - Parameter hasSigner: the certificates come from `foundCluster`, and serve both roles.
    func configuration(_ node: Int, hasSigner: Bool) -> String {
        let folder = folder(node)
        let server = """
            [gossip.tls]
            cert_file = \(TOMLText.quote("\(folder)/\(Certificates.serverCertificateFile)"))
            key_file = \(TOMLText.quote("\(folder)/\(Certificates.serverKeyFile)"))
            ca_file = \(TOMLText.quote("\(hasSigner ? folder : caFolder)/\(Certificates.caCertificateFile)"))

            """
        if hasSigner { return server }
        return """
            \(server)
            [gossip.tls.client]
            cert_file = \(TOMLText.quote("\(folder)/\(Certificates.clientCertificateFile)"))
            key_file = \(TOMLText.quote("\(folder)/\(Certificates.clientKeyFile)"))

            """
    }

    /// Where an agent reads them.
    private func folder(_ node: Int) -> String { files.folder(node) + "/tls" }
    private func folder(_ node: Int, _ state: State) -> String { "\(folder(node))/\(state.rawValue)" }

    private func install(_ state: State, at node: Int) throws(LiveError) {
        for name in Self.names { try AgentFiles.copy("\(folder(node, state))/\(name)", to: "\(folder(node))/\(name)") }
    }
}
