import PatinaJSON
import Testing

@testable import PatinaDiscovery
@testable import PatinaServices

// Goal: every key that Consul documents, in any spelling, is honoured or refused with a reason.

@Suite struct DefinitionKeysTests {
    /// As Consul 1.12 documents them for its HTTP API, for its files, and as its Go library writes them.
    static let checkKeys = [
        "ID", "CheckID", "check_id", "Name", "Notes", "ServiceID", "service_id", "Status", "Interval", "Timeout", "Token", "Args",
        "ScriptArgs",
        "AliasNode", "alias_node", "AliasService", "alias_service", "DockerContainerID", "docker_container_id", "Shell", "GRPC",
        "GRPCUseTLS",
        "grpc_use_tls", "H2PING", "h2ping", "H2PingUseTLS", "h2ping_use_tls", "HTTP", "Method", "Header", "Body", "DisableRedirects",
        "disable_redirects", "TLSServerName", "tls_server_name", "TLSSkipVerify", "tls_skip_verify", "TCP", "TTL", "OutputMaxSize",
        "output_max_size", "SuccessBeforePassing", "success_before_passing", "FailuresBeforeWarning", "failures_before_warning",
        "FailuresBeforeCritical", "failures_before_critical", "DeregisterCriticalServiceAfter", "deregister_critical_service_after",
        "Namespace", "Partition",
    ]
    static let serviceKeys = [
        "ID", "Name", "Tags", "Address", "TaggedAddresses", "tagged_addresses", "Meta", "Port", "SocketPath", "socket_path", "Kind",
        "Proxy",
        "ProxyDestination", "proxy_destination", "Connect", "Check", "Checks", "EnableTagOverride", "enable_tag_override", "Weights",
        "Token",
        "Namespace", "Partition",
    ]

    @Test("every documented key is known, in any letter case and with underscores")
    func spellings() {
        for (table, keys) in [(DefinitionKeys.check, Self.checkKeys), (DefinitionKeys.service, Self.serviceKeys)] {
            for key in keys {
                let known = table.key(key)?.name
                #expect(known != nil, "\(key)")
                #expect(table.key(key.lowercased())?.name == known && table.key(key.uppercased())?.name == known)
            }
            #expect(table.key("Colour") == nil)
        }
        #expect(DefinitionKeys.check.key("ScriptArgs")?.name == "Args")
    }

    @Test("a key that is repeated in other spellings counts once, the last")
    func repeated() throws {
        let value = try DefinitionKeys.check.read(.members(("args", .array([.string("a")])), ("Name", .null), ("ScriptArgs", .array([]))))
        #expect(value == .members(("Args", .array([]))))
    }
}
