import PatinaJSON

/// The keys of Consul's registration formats. They include those of its responses, which clients send back.
extension DefinitionKeys {
    static let noMesh = "it requires a service mesh, which Patina does not provide"

    /// The keys that all formats have. A token is taken from the request only.
    private static let common: [Key] = [
        .ignored("Token"), .ignored("CreateIndex"), .ignored("ModifyIndex"),
        .refused("Namespace", "namespaces are a Consul Enterprise feature") { $0.isUnset || $0 == .string("default") },
        .refused("Partition", "partitions are a Consul Enterprise feature") { $0.isUnset || $0 == .string("default") },
        .refused("PeerName", "Patina has no cluster peering"),
        .refused("Locality", "set gossip.region, or use Meta"),
    ]

    static let service = DefinitionKeys(
        common + [
            .supported("ID"), .supported("Name"), .supported("Service"), .supported("Tags", .list(.text)),
            .supported("Meta", .entries(.text)), .supported("Port", .number), .supported("Address"), .supported("SocketPath"),
            .supported("Check", .anything), .supported("Checks", .list(.anything)), .supported("EnableTagOverride", .flag),
            .supported("Weights", .object(DefinitionKeys([.supported("Passing", .number), .supported("Warning", .number)]))),
            .supported("TaggedAddresses", .entries(.object(DefinitionKeys([.supported("Address"), .supported("Port", .number)])))),
            // Even an empty object asks for a sidecar.
            .supported(
                "Connect", .object(DefinitionKeys([.supported("Native", .flag), .refused("SidecarService", noMesh) { _ in false }]))),
            .ignored("Datacenter"), .ignored("ContentHash"),
            .refused("Kind", "proxies and gateways require a service mesh, which Patina does not provide"),
            .refused("Proxy", noMesh), .refused("ProxyDestination", noMesh),
            .refused("Ports", "register one service for each port"),
        ])

    /// A check that the agent runs.
    static let check = DefinitionKeys(
        common + [
            .supported("ID"), .supported("CheckID"), .supported("ServiceID"), .supported("Name"), .supported("Status"), .supported("Notes"),
            .supported("HTTP"), .supported("Method"), .supported("Header", .entries(.list(.text))), .supported("Body"),
            .supported("DisableRedirects", .flag),
            .supported("TCP"), .supported("GRPC"), .supported("GRPCUseTLS", .flag), .supported("H2PING"), .supported("H2PingUseTLS", .flag),
            .supported("AliasService"), .supported("AliasNode"),
            .supported("Args", .list(.text), alias: "ScriptArgs"), .supported("TTL", .time),
            .supported("TLSSkipVerify", .flag), .supported("TLSServerName"),
            .supported("Interval", .time), .supported("Timeout", .time), .supported("OutputMaxSize", .number),
            .supported("FailuresBeforeCritical", .number), .supported("FailuresBeforeWarning", .number),
            .supported("SuccessBeforePassing", .number),
            .supported("DeregisterCriticalServiceAfter", .time),
            // This only selects the shell of a Docker check.
            .ignored("Shell"),
            .refused("DockerContainerID", "Patina does not run commands in containers; use Args to run `docker exec`"),
            .refused("Script", "it was removed in Consul 1.0; use \"Args\": [\"/bin/sh\", \"-c\", \"…\"]"),
            .refused("OSService", "Consul supports it only for Windows services; use Args to run `systemctl is-active`"),
            .refused("UDP", "most UDP servers do not reply, so a probe proves nothing; use Args to run a client of the service"),
            .refused("TCPUseTLS", "use an HTTP check with an https URL, H2PING, or Args to run `openssl s_client`"),
        ])

    /// The body of `/v1/catalog/register`.
    static let externalHost = DefinitionKeys(
        common + [
            .supported("ID"), .supported("Node"), .supported("Address"), .supported("Datacenter"), .supported("SkipNodeUpdate", .flag),
            .supported("TaggedAddresses", .entries(.text)), .supported("NodeMeta", .entries(.text)), .supported("Service", .anything),
            .supported("Check", .object(externalCheck)), .supported("Checks", .list(.object(externalCheck))), .ignored("WriteRequest"),
        ])

    /// The body of `/v1/catalog/deregister`.
    static let externalRemoval = DefinitionKeys(
        common + [
            .supported("Node"), .supported("Datacenter"), .supported("ServiceID"), .supported("CheckID"), .ignored("Address"),
            .ignored("WriteRequest"),
        ])

    /// A check whose results a client reports. The service's name and tags are taken from the service.
    private static let externalCheck = DefinitionKeys(
        common + [
            .supported("Node"), .supported("CheckID", alias: "ID"), .supported("Name"), .supported("Status"), .supported("Output"),
            .supported("Notes"), .supported("ServiceID"), .supported("Type"), .supported("Interval", .time), .supported("Timeout", .time),
            .supported("ExposedPort", .number), .supported("Definition", .object(externalDefinition)), .ignored("ServiceName"),
            .ignored("ServiceTags"),
        ])

    /// As in Consul, the definition is only stored, for a program such as consul-esm that runs the check.
    private static let externalDefinition = DefinitionKeys([
        .supported("HTTP"), .supported("Method"), .supported("Header", .entries(.list(.text))), .supported("Body"),
        .supported("DisableRedirects", .flag), .supported("TLSServerName"), .supported("TLSSkipVerify", .flag), .supported("TCP"),
        .supported("TCPUseTLS", .flag), .supported("UDP"), .supported("GRPC"), .supported("GRPCUseTLS", .flag), .supported("H2PING"),
        .supported("H2PingUseTLS", .flag), .supported("OSService"), .supported("ScriptArgs", .list(.text), alias: "Args"),
        .supported("DockerContainerID"), .supported("Shell"), .supported("AliasNode"), .supported("AliasService"),
        .supported("SessionName"), .supported("OutputMaxSize", .number), .supported("Interval", .time), .supported("Timeout", .time),
        .supported("TTL", .time), .supported("DeregisterCriticalServiceAfter", .time),
    ])
}
