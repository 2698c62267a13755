import PatinaProtocol
import PatinaRuntime
import PatinaWeb

extension CertificateMonitor {
    /// The source of every listener's TLS identity, which follows renewals, rotations and revocations. Returns nil if the section is not
    /// configured. Call it once for each section. Blocks.
    func openIdentity(
        of section: TLSSection, _ configuration: AgentConfiguration, node: any AgentNode
    ) throws(AgentError) -> ServerIdentity? {
        guard configuration[section] != nil, let tls = configuration.withEffectiveCertificates[section] else { return nil }
        let identity: ServerIdentity
        do throws(TLSFault) { identity = try ServerIdentity(.init(tls)) } catch {
            throw .configuration(key: section.key, reason: error.description)
        }
        identity.refuseClients { node.revocations.bars($0, issuers: $1) }
        watch(identity, of: section)
        return identity
    }
}
