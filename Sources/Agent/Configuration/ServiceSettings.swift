import PatinaProtocol
import PatinaServices

/// The configuration keys of the Consul API, the DNS server and this host's entry in the catalog.
enum ServiceSettings {
    static let node: [Setting] = [
        Setting(
            "consul.node_address", ours: true, "\"192.0.2.10\"", fallback: "the gossip address",
            "this host's [address in the catalog](../guides/service-discovery.md#host-address-and-metadata), which its services use "
                + "unless they have their own: an IP address or a host name, without a port"
        ) { (reader, key, new) throws(ConfigurationError) in
            guard let text = try reader.string(key) else { return }
            guard let address = NodeDefinition.address(text) else {
                throw reader.invalid(key, .string(text), "an IP address or host name that clients can reach, without a port")
            }
            new.services.node = NodeDefinition(address: address, meta: new.services.node.meta)
        },
        Setting(
            "consul.node_meta", ours: true, "{ rack = \"r1\" }", fallback: "none",
            "this host's metadata in the catalog, up to 64 pairs. A key has up to 128 letters, digits, `-` and `_`, and does not start "
                + "with `consul-`. A value has up to 512 bytes"
        ) { (reader, key, new) throws(ConfigurationError) in
            let meta = try reader.texts(key).map { MetaEntry($0.key, $0.value) }
            do throws(RegistryError) { try NodeDefinition.validate(meta: meta) } catch { throw reader.unusable(key, error.description) }
            new.services.node = NodeDefinition(address: new.services.node.address, meta: meta)
        },
    ]

    static let consul: [Setting] = [
        Setting(
            "api.consul.addr", ours: true, sampled: true, "\"127.0.0.1:8500\"", fallback: "none (disabled)",
            "the address of the Consul-compatible HTTP API for [service discovery](../guides/service-discovery.md), or an array of "
                + "addresses. They may [appear later](../guides/containers.md#listen-on-the-bridge)"
        ) { (reader, key, new) throws(ConfigurationError) in new.services.consulAddresses = try reader.addresses(key) ?? [] },
        Setting(
            "api.consul.token", ours: true, "\"a long random string\"", fallback: "the token of `api.authorization`",
            "the token that every request must present, in any of the ways that Consul accepts"
        ) { (reader, key, new) throws(ConfigurationError) in new.services.consulToken = try reader.string(key) },
        Setting(
            "api.consul.anonymous", ours: true, "false",
            "if `true`, this API requires no token even if `api.authorization` is set. Anyone who can reach the address can "
                + "then register and remove services for every host"
        ) { (reader, key, new) throws(ConfigurationError) in
            new.services.isConsulAnonymous = try reader.boolean(key) ?? false
            guard !new.services.isConsulAnonymous || new.services.consulToken == nil else {
                throw .conflict(reason: "\(key) = true contradicts api.consul.token; remove one of them", file: reader.file)
            }
        },
    ]

    static let dns: [Setting] = [
        Setting(
            "api.dns.addr", ours: true, sampled: true, "\"127.0.0.1:8600\"", fallback: "none (disabled)",
            "the UDP and TCP address of the DNS server for names such as `web.service.consul` ([service "
                + "discovery](../guides/service-discovery.md)), or an array of addresses. They may [appear "
                + "later](../guides/containers.md#listen-on-the-bridge)"
        ) { (reader, key, new) throws(ConfigurationError) in new.services.dnsAddresses = try reader.addresses(key) ?? [] },
        Setting(
            "api.dns.domain", ours: true, "\"consul\"", "the domain to serve"
        ) { (reader, key, new) throws(ConfigurationError) in if let name = try reader.domain(key) { new.services.dnsSettings.domain = name }
        },
        Setting(
            "api.dns.alt_domain", ours: true, "\"corp.example\"", fallback: "none",
            "a second domain to serve; its answers use names in that domain"
        ) { (reader, key, new) throws(ConfigurationError) in new.services.dnsSettings.otherDomain = try reader.domain(key) },
        Setting(
            "api.dns.service_ttl", ours: true, "{ \"*\" = 0 }",
            "TTLs in seconds, keyed by service name, by a prefix followed by `*`, or by `*` for all services"
        ) { (reader, key, new) throws(ConfigurationError) in
            for (name, seconds) in try reader.durations(key, in: 0...604_800) {
                new.services.dnsSettings.serviceTTL[name.lowercased()] = UInt32(seconds)
            }
        },
        Setting(
            "api.dns.node_ttl", ours: true, "0", "the TTL of host records, in seconds"
        ) { (reader, key, new) throws(ConfigurationError) in
            if let seconds = try reader.duration(key, in: 0...604_800) { new.services.dnsSettings.nodeTTL = UInt32(seconds) }
        },
        Setting(
            "api.dns.soa", ours: true, "{ min_ttl = 0, refresh = 3600, retry = 600, expire = 86400 }",
            "the timers of the SOA record, in seconds; `min_ttl` is the TTL of negative answers"
        ) { (reader, key, new) throws(ConfigurationError) in
            for (name, seconds) in try reader.durations(key, in: 0...2_147_483_647) {
                guard new.services.dnsSettings.zoneTimes.set(name, UInt32(seconds)) else {
                    throw reader.invalid("\(key).\(name)", .integer(seconds), "one of min_ttl, refresh, retry, expire")
                }
            }
        },
        Setting(
            "api.dns.only_passing", ours: true, "false", "if `true`, instances with a warning are omitted too"
        ) { (reader, key, new) throws(ConfigurationError) in
            if let isStrict = try reader.boolean(key) { new.services.dnsSettings.onlyPassing = isStrict }
        },
        Setting(
            "api.dns.udp_answer_limit", ours: true, "3", "the maximum number of records in a UDP answer to a client without EDNS, 1 to 8"
        ) { (reader, key, new) throws(ConfigurationError) in
            if let count = try reader.integer(key, in: 1...8) { new.services.dnsSettings.answerLimit = Int(count) }
        },
        Setting(
            "api.dns.a_record_limit", ours: true, "0", "the maximum number of addresses in any answer; 0 for no limit"
        ) { (reader, key, new) throws(ConfigurationError) in
            if let count = try reader.integer(key, in: 0...10_000) { new.services.dnsSettings.addressLimit = Int(count) }
        },
        Setting(
            "api.dns.enable_truncate", ours: true, "false", "if `true`, truncated answers have the TC flag, so that clients retry over TCP"
        ) { (reader, key, new) throws(ConfigurationError) in
            if let marksCut = try reader.boolean(key) { new.services.dnsSettings.marksCut = marksCut }
        },
        Setting(
            "api.dns.recursors", ours: true, "[]",
            "upstream resolvers for other domains, such as `[\"10.0.0.53:53\"]`. Without any, such queries are refused"
        ) { (reader, key, new) throws(ConfigurationError) in
            if let resolvers = try reader.addresses(key) { new.services.dnsSettings.resolvers = resolvers }
        },
        Setting(
            "api.dns.recursor_timeout_ms", ours: true, "2000", "the timeout for each upstream resolver, 10 to 60000"
        ) { (reader, key, new) throws(ConfigurationError) in
            if let time = try reader.duration(key, in: 10...60_000, unit: .milliseconds) {
                new.services.dnsSettings.resolverTimeout = .milliseconds(time)
            }
        },
    ]
}
