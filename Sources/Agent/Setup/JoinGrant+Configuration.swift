import PatinaAccess
import PatinaRuntime
import PatinaStore
import PatinaTrust

extension JoinGrant {
    /// The offered settings that a joining host may take.
    var settings: [ConfigurationEntry] { offeredSettings.compactMap { ConfigurationEntry(received: $0.key, toml: $0.value) } }
}

extension CertificateService {
    /// Answers joining hosts, and offers them the cluster-wide settings and the schema files.
    func serveJoining(at node: any NodeAccess, _ configuration: AgentConfiguration) -> JoinService {
        serveJoining(offer: {
            let settings = ConfigurationEntry.shared(by: configuration, cluster: node.cluster)
            // The files of a shared schema may be out of date, and the new host receives the schema itself by replication.
            let paths = configuration.database.isSchemaShared ? [] : configuration.database.schemaPaths
            return (settings.map { JoinGrant.Setting(key: $0.key, value: $0.value) }, try? SchemaFiles.load(paths))
        })
    }
}
