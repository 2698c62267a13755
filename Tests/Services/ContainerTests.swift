// Goal: an engine's responses give the right services or a refusal, and no label or response can crash the agent or redirect a probe.

import PatinaJSON
import PatinaProtocol
import Testing

@testable import PatinaDiscovery

@Suite struct ContainerTests {
    private static let published = #""80/tcp": [{"HostIp": "::", "HostPort": "8082"}, {"HostIp": "0.0.0.0", "HostPort": "8081"}]"#
    private static let several =
        published + #", "53/udp": [{"HostIp": "", "HostPort": "5353"}], "90/tcp": [{"HostIp": "", "HostPort": "9090"}]"#

    /// - Parameter labels: `KEY=VALUE`, separated by spaces.
    private func response(
        _ labels: String, ports: String = published, mode: String = "bridge", variables: String = "",
        state: String = #""Status": "running""#
    ) -> [UInt8] {
        let pairs = labels.split(separator: " ").map { $0.split(separator: "=", maxSplits: 1, omittingEmptySubsequences: false) }
        let object = JSONValue.object(pairs.map { .init(String($0[0]), .string(String($0[1]))) })
        let text = """
            {"Name": "/box", "State": {\(state)}, "HostConfig": {"NetworkMode": "\(mode)"},
            "Config": {"Image": "example.com:5000/team/shop:1", "Labels": \(String(decoding: object.json(), as: UTF8.self)),
            "Env": [\(variables)], "ExposedPorts": {"80/tcp": {}}, "StopSignal": "15"},
            "NetworkSettings": {"Ports": {\(ports)}, "Networks": {"\(mode)": {"IPAddress": "10.1.0.2", "Gateway": "10.1.0.1"}}}}
            """
        return Array(text.utf8)
    }

    private func services(_ response: [UInt8], all: Bool = false) throws -> [ServiceDefinition] {
        var settings = ContainerSettings()
        (settings.registersAll, settings.network) = (all, "routed")
        let found = try ContainerServices(id: "c1", container: Container(JSONValue(json: response)), host: "h", settings: settings)
            .definitions()
        if found.services.isEmpty, let problem = found.problem { throw problem }
        return found.services
    }

    private func places(_ response: [UInt8], all: Bool = false) throws -> [String] {
        try services(response, all: all).map { "\($0.name) \($0.address):\($0.port)" }
    }

    @Test("containers: only those that ask are registered, under registrator's, Compose's or Traefik's name")
    func names() throws {
        let compose = " com.docker.compose.project=store com.docker.compose.service=api"
        let cases: [(String, String?)] = [
            ("", nil), (compose, nil), ("SERVICE_NAME=web", "web"), ("patina.enable=true", "shop"), ("traefik.enable=true", "box"),
            ("patina.enable=true" + compose, "api-store"), ("traefik.enable=false", nil), ("SERVICE_NAME=web SERVICE_IGNORE=1", nil),
            ("SERVICE_NAME=web SERVICE_80_IGNORE=1", nil), ("SERVICE_NAME=web patina.enable=false", nil),
            ("SERVICE_NAME=web com.docker.compose.oneoff=True", nil),
        ]
        for (labels, name) in cases { #expect(try services(response(labels)).first?.name == name, "\(labels)") }
        #expect(try places(response(""), all: true) == ["shop :8081"])
        let group = response("SERVICE_NAME=web SERVICE_90_NAME=admin", ports: Self.several)
        #expect(try places(group) == ["web-80 :8081", "admin :9090", "web-53 :5353"])
        #expect(try services(group).map(\.id) == ["h:box:80", "h:box:90", "h:box:53:udp"])
        #expect(try services(response("SERVICE_NAME=web SERVICE_ID=a", ports: Self.several)).map(\.id) == ["a", "a:90", "a:53:udp"])
        #expect(try places(response("SERVICE_90_NAME=admin", ports: Self.several)) == ["admin :9090"])
    }

    @Test("containers: the address is one that other hosts reach")
    func addresses() throws {
        func bound(_ address: String) -> [UInt8] {
            response("SERVICE_NAME=web", ports: #""80/tcp": [{"HostIp": "\#(address)", "HostPort": "1"}]"#)
        }
        #expect(try places(bound("192.0.2.1")) == ["web 192.0.2.1:1"])
        for address in ["127.0.0.1", "127.8.0.1", "::1", "localhost", "10.1.0.1", "172.17.0.1", "10.88.0.1", "fe80::1", "::"] {
            #expect(throws: ContainerError.self) { try places(bound(address)) }
        }
        #expect(try places(response("SERVICE_NAME=web", mode: "routed")) == ["web 10.1.0.2:80"])
        #expect(try places(response("SERVICE_NAME=web", ports: "", mode: "host")) == ["web :80"])
        #expect(try places(response("SERVICE_81_NAME=web", ports: "", mode: "host")) == ["web :81"])
    }

    @Test("containers: a host with an IPv6 address registers only the ports that are published for IPv6")
    func ipVersions() throws {
        var settings = ContainerSettings()
        settings.hostAddress = try #require(Address("[2001:db8::1]:1"))
        let docker = #""SandboxID": "a1", "SandboxKey": "/var/run/docker/netns/a1""#
        let podman = #""SandboxID": "", "SandboxKey": "/run/netns/netns-a1""#
        let rootless = #""SandboxID": "", "SandboxKey": "/run/user/1000/netns/netns-a1""#
        let cases: [(String, String, String, Int)] = [
            (docker, "0.0.0.0", "", 0), (docker, "0.0.0.0", "fd00::2", 0), (docker, "::", "", 1), (docker, "192.0.2.1", "", 1),
            (podman, "", "", 0), (podman, "0.0.0.0", "", 0), (podman, "::", "", 0), (rootless, "", "", 1), (rootless, "0.0.0.0", "", 1),
            (podman, "", "fd00::2", 1), (podman, "0.0.0.0", "fd00::2", 1), (podman, "::", "fd00::2", 1),
        ]
        for (engine, bound, own, count) in cases {
            let text = """
                {"NetworkSettings": {\(engine), "Ports": {"80/tcp": [{"HostIp": "\(bound)", "HostPort": "1"}]},
                "Networks": {"bridge": {"IPAddress": "10.1.0.2", "GlobalIPv6Address": "\(own)"}}}}
                """
            let network = ContainerNetwork(try JSONValue(json: Array(text.utf8)))
            #expect(network.endpoints(declared: [], settings).count == count, "\(engine) \(bound) \(own)")
        }
    }

    @Test("containers: an event is read first, but endless events keep no container from being read")
    func readOrder() {
        var (queue, reads) = (ContainerReadQueue(), [String?]())
        for _ in 0..<6 {
            queue.add(["a", "b", "c", "stuck"], areUrgent: false)
            queue.add(["noisy"], areUrgent: true)
            reads.append(queue.next(except: ["stuck"]))
        }
        #expect(reads == ["noisy", "c", "noisy", "b", "noisy", "a"])
    }

    @Test("containers: labels override variables, and no variable becomes metadata")
    func variables() throws {
        let variables = #""SERVICE_NAME=old", "SERVICE_TAGS=a\\,b,,c", "SERVICE_PASSWORD=x", "SERVICE_CHECK_SCRIPT=x", "KEY=x""#
        let service = try #require(services(response("SERVICE_NAME=web SERVICE_TIER=1 SERVICE_CHECK_SCRIPT=", variables: variables)).first)
        #expect(service.name == "web" && service.tags == ["a,b", "c"] && service.meta == [MetaEntry("tier", "1")])
        #expect(try services(response("", ports: "", variables: #""SERVICE_NAME=worker""#)).isEmpty)
    }

    @Test("containers: one service gets Traefik's labels, with the published port")
    func traefik() throws {
        let key = "traefik.http.services.s.loadBalancer.server.port"
        #expect(try places(response("traefik.enable=true \(key)=90", ports: Self.several)) == ["box :9090"])
        let tags = try services(response("SERVICE_NAME=web traefik.enable=true \(key)=90", ports: Self.several)).map(\.tags)
        #expect(tags == [["traefik.enable=false"], ["traefik.enable=true", "\(key)=9090"], ["udp", "traefik.enable=false"]])
        // Port 80 is exposed but not published, and no other port takes its place.
        let other = #""90/tcp": [{"HostIp": "", "HostPort": "9090"}]"#
        #expect(throws: ContainerError.self) { try services(response("traefik.enable=true", ports: other)) }
        #expect(try services(response("traefik.enable=true SERVICE_90_NAME=db", ports: other)).first?.tags == ["traefik.enable=false"])
    }

    @Test("containers: a check probes the service itself")
    func checks() throws {
        let labels = "SERVICE_NAME=web SERVICE_CHECK_HTTP=/up SERVICE_90_CHECK_TCP=192.0.2.1:1 SERVICE_CHECK_INTERVAL=3s"
        let checks = try services(response(labels, ports: Self.several)).flatMap { $0.checks.dropFirst() }
        #expect(
            checks.map(\.probe) == [.http(url: "http://127.0.0.1:8081/up", method: "GET", fields: [], body: ""), .tcp("127.0.0.1:9090")])
        #expect(checks.first?.interval == .seconds(3) && checks.first?.followsRedirects == false)
    }

    @Test("containers: unsafe, invalid and oversized labels are refused in printable words")
    func refusals() throws {
        let longest = "SERVICE_TAGS=" + String(repeating: "x", count: ServiceLabels.Limits.labelBytes - 12)
        #expect(try services(response("SERVICE_NAME=web " + longest)).count == 1)
        let refused: [String] = [
            longest + "x", "SERVICE_CHECK_SCRIPT=true", "SERVICE_CHECK_CMD=true", "SERVICE_CHECK_HTTP=@example.com/",
            "SERVICE_CHECK_HTTP=/\r\nx", "SERVICE_CHECK_INTERVAL=5", "SERVICE_80_NAME=\u{1B}[2J", "SERVICE_ID=e\u{301}", "SERVICE_A.B=1",
            "SERVICE_CHECK_TTL=1ns",
            (0..<2_000).map { "traefik.\($0)=x" }.joined(separator: " "),
        ]
        for labels in refused {
            let error = #expect(throws: ContainerError.self, "\(labels.prefix(40))") {
                try services(response("SERVICE_NAME=web " + labels))
            }
            #expect(error?.description.utf8.allSatisfy { $0 >= 0x20 } == true)
        }
        let many = (1...65).map { "SERVICE_\($0)_NAME=web" }.joined(separator: " ")
        #expect(throws: ContainerError.self) { try services(response(many, mode: "host")) }
    }

    @Test("containers: only a running and healthy one passes, and only a crash keeps an ended one")
    func states() throws {
        let cases: [(String, String, Int, String)] = [
            ("running", "", 0, "passing"), ("running", "healthy", 1, "passing"), ("running", "starting", 0, "critical"),
            ("paused", "healthy", 0, "critical"), ("restarting", "", 0, "crashed"), ("exited", "healthy", 137, "crashed"),
            ("exited", "", 143, "stopped"), ("exited", "", 0, "stopped"), ("stopping", "healthy", 1, "stopped"),
        ]
        for (status, health, code, expected) in cases {
            let state = #""Status": "\#(status)", "Health": {"Status": "\#(health)"}, "ExitCode": \#(code)"#
            switch try Container(JSONValue(json: response("", state: state))).state {
            case .up(let result): #expect(result.status.rawValue == expected)
            case .crashed: #expect(expected == "crashed")
            case .stopped: #expect(expected == "stopped")
            }
        }
    }

    @Test("containers: the journal keeps a service's owner, and no client can claim one")
    func owner() throws {
        let document = try #require(services(response("SERVICE_NAME=web SERVICE_CHECK_TCP=true")).first).document
        #expect(try ServiceDefinition(stored: document).document.json() == document.json())
        #expect(try ServiceDefinition(stored: document).container?["ID"] == .string("c1"))
        #expect(try ServiceDefinition(stored: document).checks.map(\.isOfContainer) == [true, true])
        #expect(throws: RegistryError.self) { try ServiceDefinition(document) }
    }

    private struct FixedEngine: ContainerEngine {
        let body: [UInt8]

        func get(_ target: String) async throws(ContainerError) -> (status: Int, body: [UInt8]) { (200, body) }
        func stream(_ target: String) async throws(ContainerError) -> @Sendable () async -> [UInt8]? { { nil } }
    }

    @Test("containers: a malformed listing is not an empty one", arguments: ["", "null", "{}", "[{}]", #"[{"Id": "../x"}]"#, "["])
    func listings(body: String) async {
        await #expect(throws: ContainerError.self) { try await FixedEngine(body: Array(body.utf8)).list() }
    }

    private func mutated(_ value: JSONValue, _ random: inout Random) -> JSONValue {
        func mutated(_ text: String) -> String {
            guard random.below(30) == 0 else { return text }
            let pieces = ["", "_", "/", "@", ":", "=", "\\,", "\0", "\r\n", "\u{301}", "0", "99999", "../", "CHECK_SCRIPT"]
            return "\(text.prefix(random.below(text.count + 1)))\(pieces[random.below(pieces.count)])\(text.suffix(random.below(6)))"
        }
        let odd: [JSONValue] = [.null, .integer(.max), .integer(.min), .string(""), .array([.null]), .members()]
        switch value {
        case _ where random.below(60) == 0: return odd[random.below(odd.count)]
        case .string(let text): return .string(mutated(text))
        case .array(let elements): return .array(elements.map { self.mutated($0, &random) })
        case .object(let members): return .object(members.map { .init(mutated($0.key), self.mutated($0.value, &random)) })
        default: return value
        }
    }

    @Test("containers: mutated responses and events give safe results or an error")
    func fuzz() throws {
        let labels = "SERVICE_NAME=web SERVICE_80_CHECK_HTTP=/up SERVICE_ID=a SERVICE_K=v traefik.a.loadbalancer.server.port=90"
        let original = try JSONValue(json: response(labels, ports: Self.several, variables: #""SERVICE_TAGS=a,b""#))
        let line = #"{"Type": "container", "Action": "kill", "Actor": {"ID": "c1", "Attributes": {"signal": "15"}}}"#
        var (random, registered, probes) = (Random(seed: 1), 0, 0)
        for _ in 0..<1_000 {
            let event = ContainerEvent(mutated(try JSONValue(json: Array(line.utf8)), &random).json())
            #expect(event?.id.utf8.contains { $0 <= 0x20 || $0 == UInt8(ascii: "/") } != true)
            guard let all = try? services(mutated(original, &random).json()), !all.isEmpty else { continue }
            registered += 1
            #expect(Set(all.map(\.id)).count == all.count)
            for service in all {
                #expect(service.port > 0 && !service.checks.contains { $0.hasCommand })
                guard service.address.isEmpty, case .http(let url, _, _, _)? = service.checks.last?.probe else { continue }
                probes += 1
                #expect(url.hasPrefix("http://127.0.0.1:\(service.port)/"))
            }
        }
        #expect((200..<900).contains(registered))
        #expect(probes > 100)
    }
}
