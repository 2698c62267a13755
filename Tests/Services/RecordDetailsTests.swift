// Goal: the catalogue shows what was registered, never the details of another registration, and refuses what it would not obey.

import PatinaJSON
import PatinaProtocol
import PatinaStore
import Synchronization
import Testing

@testable import PatinaDiscovery
@testable import PatinaServices

@Suite struct RecordDetailsTests {
    private final class Clock: Sendable {
        private let now = Atomic<Int64>(100)
        func next() -> Int64 { now.add(1, ordering: .relaxed).newValue }
    }

    private func withHost(members: [Member] = [], _ body: (RegisteredHost) async throws -> Void) async throws {
        let clock = Clock()
        try await withDefinitions { try await body(try RegisteredHost(path: $0, members: members, wallClock: { clock.next() })) }
    }

    private static func json(_ text: String) throws -> JSONValue { try JSONValue(json: Array(text.utf8)) }

    /// Loads the tables into a catalogue, as the feed does.
    private static func load(_ tables: RegisteredHost.Tables, into catalogue: ServiceCatalogue = .init(now: 1)) throws -> ServiceCatalogue {
        catalogue.apply(try tables.catalogueUpdate())
        return catalogue
    }

    private func web(_ host: RegisteredHost) throws -> ServiceView.Instance {
        try #require(try Self.load(host.tables).service("web")?.instances.first)
    }

    @Test("details: an instance has its weights between any two transactions, which never mix old and new tables")
    func weights() async throws {
        try await withHost { host in
            try await host.register(#"{"Name":"plain","Weights":{"Passing":1,"Warning":1}}"#)
            #expect(try host.tables.texts("SELECT kind FROM consul_details") == [[AgentClaim.kind]])
            host.tables.before = { [tables = host.tables] statements in
                #expect(Set(statements.map { $0.sql.contains("consul_details") }).count == 1)
                #expect(((try? Self.load(tables))?.service("web")?.instances ?? []).allSatisfy { $0.service.weights.passing == 9 })
            }
            let definition = #"{"Name":"web","Port":80,"Weights":{"Passing":9,"Warning":2},"Check":{"TTL":"1h","Notes":"n"}}"#
            for port in ["80", "81", "82"] { try await host.register(definition.replacing("80", with: port)) }
            host.tables.before = nil
            let version = try host.version()
            try await host.register(definition.replacing("80", with: "82"))
            await host.registry.reconcileDetails(knowsMembers: true)
            #expect(try host.version() == version)
            for (status, weight) in [(ServiceHealth.passing, Int64(9)), (.warning, 2)] {
                try await host.registry.report("service:web", CheckResult(status, ""))
                #expect(try web(host).weight == weight)
            }
            #expect(try web(host).checks[0].details?.fields.members == [.init("Type", .string("ttl")), .init("Notes", .string("n"))])
            try await host.register(#"{"Name":"web","Port":82}"#)
            #expect(try web(host).service.weights == ServiceWeights())
            try await host.registry.deregister("web")
            #expect(try host.tables.texts("SELECT id FROM consul_details WHERE kind <> 'agent'").isEmpty)
        }
    }

    @Test("details: reconciliation restores them, deletes orphans, and keeps overridden tags")
    func reconciliation() async throws {
        try await withHost { host in
            try host.tables.show(ActorID(high: 1, low: 1), host: "h", address: "10.0.0.1:1")
            try await host.register(#"{"Name":"web","Port":80,"Tags":["replica"],"EnableTagOverride":true,"Weights":{"Passing":9}}"#)
            try await host.registry.registerForeign(
                try Self.json(#"{"Node":"h","SkipNodeUpdate":true,"Service":{"Service":"web","Tags":["primary"]}}"#))
            #expect(try web(host).service.weights.passing == 9)
            #expect(try host.tables.texts("SELECT node FROM consul_nodes").isEmpty)
            _ = try host.tables.transact([Statement("UPDATE consul_details SET id = 'gone'")])
            await host.registry.reconcileRows()
            await host.registry.reconcileDetails(knowsMembers: true)
            let service = try web(host).service
            #expect(service.tags == ["primary"] && service.port == 80 && service.weights.passing == 9)
            #expect(try host.tables.texts("SELECT id FROM consul_details WHERE kind <> 'agent'") == [["web"]])
        }
    }

    private static let external = """
        {"ID":"40e4a748-2192-161a-0510-9bf59fe950b5","Node":"x","Address":"10.0.0.9","SkipNodeUpdate":true,
         "Service":{"Service":"web","Weights":{"Passing":7,"Warning":0},"Proxy":{"Mode":"","Expose":{}},"Connect":{}},
         "Check":{"Name":"c","ServiceID":"web","Definition":{"HTTP":"http://x/","Interval":5000000000,"Timeout":"0s","Header":null}}}
        """

    @Test("details: those of an external service do not attach to what an older node registers under its ID")
    func laterRegistration() async throws {
        try await withHost { host in
            try await host.registry.registerForeign(try Self.json(Self.external))
            var instance = try web(host)
            #expect(instance.node.id == "40e4a748-2192-161a-0510-9bf59fe950b5" && instance.service.weights.passing == 7)
            #expect(try instance.checks[0].details?.fields["Definition"] == Self.json(#"{"HTTP":"http://x/","Interval":"5s"}"#))
            let later = ["services SET updated_at = 900", "checks SET updated_at = 900", "nodes SET address = '10.0.0.8'"]
            _ = try host.tables.transact(later.map { Statement("UPDATE consul_\($0)") })
            instance = try web(host)
            #expect(instance.service.details == nil && instance.checks[0].details == nil)
            #expect(instance.node.id == ServiceNode(name: "x").id && instance.node.id != ServiceNode(name: "y").id)
            try await host.registry.deregisterForeign(try Self.json(#"{"Node":"x"}"#))
            #expect(try host.tables.texts("SELECT node FROM consul_details UNION ALL SELECT node FROM consul_nodes").isEmpty)
        }
    }

    @Test("details: the type of a check is held back while an older member would defer it, but weights and notes are not")
    func olderMember() async throws {
        let record = MemberRecord(actor: ActorID(high: 1, low: 2), address: try #require(Address("10.0.0.2:1")), generation: 1)
        let older = Member(record: record, incarnation: 0, state: .alive, attributes: MemberAttributes().with(features: .pauses))
        try await withHost(members: [older]) { host in
            try await host.register(#"{"Name":"web","Weights":{"Passing":2},"Checks":[{"TTL":"1h"},{"TTL":"1h","Notes":"n"}]}"#)
            await host.registry.reconcileDetails(knowsMembers: true)
            #expect(try host.tables.texts("SELECT id FROM consul_details ORDER BY id") == [["service:web:2"], ["web"]])
        }
    }

    @Test("indexes: a record keeps its create index, and its modify index changes only with it")
    func indexes() async throws {
        try await withHost { host in
            try await host.registry.registerForeign(try Self.json(Self.external))
            let catalogue = try Self.load(host.tables)
            func indexes(after sql: String) throws -> [UInt64] {
                _ = try host.tables.transact([Statement(sql)])
                let instance = try #require(try Self.load(host.tables, into: catalogue).service("web")?.instances.first)
                return [instance.node.indexes, instance.service.indexes, instance.checks[0].indexes].flatMap { [$0.created, $0.modified] }
            }
            let first = try indexes(after: "SELECT 1")
            #expect(try indexes(after: "INSERT INTO consul_checks (node, id, service_id) VALUES ('x', 'd', 'other')") == first)
            let changed = try indexes(after: "UPDATE consul_checks SET status = 'passing' WHERE id = 'c'")
            #expect(changed.dropLast() == first.dropLast() && changed[5] > first[5])
        }
    }

    @Test("registrations: a field that would have no effect is refused, and nothing is written")
    func refusals() async throws {
        try await withHost { host in
            try await host.registry.registerForeign(try Self.json(Self.external))
            let version = try host.version()
            for (fields, words) in [
                (#""Connect":{"SidecarService":{}}"#, "service mesh"), (#""Proxy":{"DestinationServiceName":"a"}"#, "service mesh"),
                (#""Namespace":"team""#, "Enterprise"), (#""Weights":{"Passing":65536}"#, "65535"),
                (#""Weights":{"Passing":1,"Warning":-1}"#, "Warning"), (#""Weights":{"Warning":1}"#, "Passing"),
                (#""Check":{"TCP":"a:1","TCPUseTLS":true}"#, "TCPUseTLS"), (#""Check":{"TCP":"a:1","TTL":"1s"}"#, "TCP and TTL"),
            ] {
                let error = await #expect(throws: RegistryError.self) { try await host.register(#"{"Name":"a",\#(fields)}"#) }
                #expect(error?.description.contains(words) == true, "\(fields)")
            }
            for (fields, words) in [
                (#""Check":{"Name":"c","ServiceID":"typo"}"#, "Missing service registration"),
                (#""Check":{"Status":"passing"}"#, "CheckID"),
                (#""Check":{"Name":"c","Node":"x"}"#, "does not match"), (#""ID":"7""#, "UUID"), (#""Colour":1"#, "unknown field"),
                (#""ID":"40e4a748-2192-161a-0510-9bf59fe950b5""#, "has the ID"),
                (#""Service":{"Service":"a","Check":{"TTL":"1s"}}"#, "external service"),
            ] {
                let document = try Self.json(#"{"Node":"y","Address":"10.0.0.7",\#(fields)}"#)
                let error = await #expect(throws: RegistryError.self) { try await host.registry.registerForeign(document) }
                #expect(error?.description.contains(words) == true, "\(fields)")
            }
            #expect(try host.version() == version)
        }
        // What an earlier release has accepted is still restored.
        let stored = try ServiceDefinition(
            stored: try Self.json(#"{"Name":"a","Connect":{"SidecarService":{}},"Weights":{"Passing":70000}}"#))
        #expect(stored.details.weights.passing == 65_535)
    }

    @Test("service files: lists of one object, checks without a name and omitted weights are read as Consul reads them")
    func files() throws {
        let text = """
            {"service":[{"name":"redis","meta":[{"k":"v"}],"tagged_addresses":[{"wan":[{"address":"a","port":1}]}],
              "weights":[{"warning":0}],"checks":[{"tcp":"a:1","tcp_use_tls":false}]}],"check":{"id":"alias","alias_service":"redis"}}
            """
        let file = try ServiceFile(Array(text.utf8))
        let service = try ServiceDefinition(file.services[0])
        #expect(service.meta == [MetaEntry("k", "v")] && service.checks.count == 1)
        #expect(service.details["TaggedAddresses"]?["wan"]?["Port"] == .integer(1))
        #expect(service.details.weights.passing == 1 && service.details.weights.warning == 0)
        #expect(try CheckDefinition(file.checks[0]).id == "alias")
    }
}
