// Goal: prepared queries select, order and fail over as Consul's do, with regions in place of datacenters.
// Method: a catalog of six hosts in three regions, with round-trip times that the test sets.

import PatinaHost
import PatinaJSON
import PatinaProtocol
import Testing

@testable import PatinaDiscovery
@testable import PatinaServices

@Suite struct PreparedQueryTests {
    private let catalogue = ServiceCatalogue(now: 1_000)
    private let mirror: PreparedQueryMirror

    /// This host is `a1`. The times to `a2` and `z1` are in the same class of the members table, and `z2` has not been measured.
    private static let hosts: [(name: String, region: String, microseconds: Int?)] = [
        ("a1", "ams", nil), ("a2", "ams", 900), ("m1", "mia", 90_000), ("m2", "mia", 80_000), ("z1", "zrh", 700), ("z2", "zrh", nil),
    ]

    init() {
        mirror = PreparedQueryMirror(catalogue)
        var times: [ActorID: Duration] = [:]
        var members: NameTable<ServiceNode.MemberFacts> = [:]
        for (index, host) in Self.hosts.enumerated() {
            let actor = ActorID(high: 1, low: UInt64(index + 1))
            times[actor] = host.microseconds.map { .microseconds($0) }
            members[host.name] = .init(
                actor: actor, address: Address(ipv4: 0x0A00_0001 + UInt32(index), port: 4_001), region: host.region, isPresent: true,
                hasLeft: false, distance: 0)
        }
        catalogue.update { $0.setMembers(members) }
        catalogue.roundTrips.replace(with: times)
    }

    private func add(_ service: String, on nodes: String..., tags: String = "[]", meta: String = "{}") {
        let cells = CatalogueTable.cells([.text(service), .text(tags), .text(meta), .integer(80), .text("")])
        for node in nodes { catalogue.update { $0.setService(.init(node: node, id: service), cells) } }
    }

    private func check(_ node: String, _ id: String, _ status: String) {
        let cells = CatalogueTable.cells([.text(""), .text(id), .text(status), .text("")])
        catalogue.update { $0.setCheck(.init(node: node, id: id), .init(serviceID: "", cells: cells)) }
    }

    private static func parse(_ json: String) throws -> PreparedQuery { try PreparedQuery(try JSONValue(json: Array(json.utf8))) }

    private func run(_ fields: String, near: String? = nil, from client: String = "192.0.2.1") throws -> (nodes: String, place: String) {
        var random = Random(seed: 1)
        let query = try Self.parse(#"{"Name": "q", "Service": {"Service": "web", \#(fields)}}"#)
        let executor = QueryExecutor(catalogue, host: "a1", datacenter: "dc1")
        guard let outcome = executor.execute(query, near: near, client: Address("\(client):1"), &random) else { return ("unknown", "") }
        let names = outcome.instances.map(\.node.name)
        return ((query.near.isEmpty ? names.sorted() : names).joined(separator: " "), "\(outcome.datacenter) \(outcome.failovers)")
    }

    @Test("near: instances are in the order of the measured times, and unknown distances go last")
    func near() throws {
        add("web", on: "a1", "a2", "m1", "m2", "z1", "z2")
        #expect(catalogue.node("m1")?.meta == [MetaEntry("region", "mia")])
        #expect(try run(#""Near": "_agent""#) == ("a1 z1 a2 m2 m1 z2", "dc1 0"))
        #expect(try run(#""Near": "_agent""#, near: "M1").nodes == "m1 m2 a2 z1 a1 z2")
        #expect(try run(#""Near": "z2""#).nodes.hasPrefix("z2 z1"))
        #expect(try run(#""Near": "_ip""#, from: "10.0.0.4").nodes == "m2 m1 a2 z1 a1 z2")
        #expect(try run(#""Near": "_ip""#, from: "127.0.0.1").nodes == "a1 z1 a2 m2 m1 z2")
        #expect(DistanceOrder(near: "unknown", host: "a1", catalogue) == nil)
    }

    @Test("prepared queries: each filter applies")
    func filters() throws {
        add("web", on: "a1", "m1", tags: #"["Blue"]"#, meta: #"{"v":"1"}"#)
        add("web", on: "a2", "z1", tags: #"["blue","old"]"#)
        check("m1", "disk", "warning")
        check("z1", "load", "critical")
        let cases = [
            (#""Tags": null"#, "a1 a2 m1"), (#""OnlyPassing": true"#, "a1 a2"), (#""IgnoreCheckIDs": ["load"]"#, "a1 a2 m1 z1"),
            (#""Tags": ["BLUE", "!old"]"#, "a1 m1"), (#""Tags": [""]"#, ""), (#""NodeMeta": {"region": "ams"}"#, "a1 a2"),
            (#""service_meta": {"v": "1"}"#, "a1 m1"),
        ]
        for (fields, nodes) in cases { #expect(try run(fields).nodes == nodes, "\(fields)") }
    }

    @Test("prepared queries: failover tries the own region, the nearest ones and the listed ones")
    func failover() throws {
        add("web", on: "a2", "m1", "z1")
        #expect(try run(#""Failover": {"NearestN": 2}"#) == ("a2", "ams 0"))
        check("a2", "down", "critical")
        #expect(try run(#""Failover": {"NearestN": 2}"#) == ("z1", "zrh 1"))
        #expect(try run(#""Failover": {"Datacenters": ["nowhere", "ams", "mia", "zrh"]}"#) == ("m1", "mia 1"))
        #expect(try run(#""Failover": {"Datacenters": ["AMS", "Mia"]}"#) == ("m1", "mia 1"))
        check("z1", "down", "critical")
        #expect(try run(#""Failover": {"NearestN": 1}"#) == ("", "zrh 1"))
        #expect(try run(#""Failover": {"NearestN": 1, "Datacenters": ["zrh", "mia"]}"#) == ("m1", "mia 2"))
    }

    @Test("prepared queries: unknown distances and regions do not cause an empty result")
    func unmeasured() throws {
        let nearest = #""Failover": {"NearestN": 1}"#
        catalogue.roundTrips.replace(with: [:])
        catalogue.update { $0.awaitsMembers = true }
        add("web", on: "stranger")
        #expect(try run(nearest).nodes == "unknown")
        add("web", on: "z1")
        #expect(try run(nearest) == ("z1", "zrh 2"))
    }

    @Test("prepared queries and rows: an isolated node serves the last known instances of each selection, and then fails")
    func isolation() throws {
        add("web", on: "a1")
        add("web", on: "m1", "z1", tags: #"["blue"]"#)
        check("z1", "load", "critical")
        catalogue.loaded()
        let source = InstanceRows(catalogue, onlyPassing: false, requested: {})
        let blue = #""Tags": ["blue"], "IgnoreCheckIDs": ["load"], "Failover": {"NearestN": 1}"#
        for isExpired in [false, true] {
            var members: NameTable<ServiceNode.MemberFacts> = [:]
            for node in catalogue.nodes() {
                members[node.name] = node.member
                guard node.name != "a1" else { continue }
                members[node.name]?.isPresent = false
                members[node.name]?.standing = isExpired ? .unknown : .lastKnown
            }
            catalogue.update { $0.setMembers(members) }
            #expect(try run(#""Tags": null"#).nodes == "a1")
            #expect(try run(blue).nodes == (isExpired ? "unknown" : "z1"))
            let healthy = (try? source.rows(of: "web", tag: "Blue", mayWait: false))?.filter { $0[8] == .integer(1) }
            #expect(healthy?.map { $0[0].name } == (isExpired ? nil : ["m1"]))
        }
    }

    @Test("prepared queries: an ID, a name and the longest template prefix select a definition")
    func names() throws {
        let template = #""Template": {"Type": "name_prefix_match", "Regexp": "^geo-(.*?)(-([^-]+))?$", "RemoveEmptyTags": true}"#
        let rows = [
            "": #"{"ID": "1", "Template": {"Type": "name_prefix_match"}, "Service": {"Service": "$${${ name.full }}"}}"#,
            "geo-": #"{"ID": "2", "Name": "geo-", \#(template), "Service": {"Service": "${match(1)}", "Tags": ["${match(3)}"]}}"#,
            "geo-x": #"{"ID": "3", "Name": "Geo-X", "Service": {"Service": "exact"}}"#, "broken": "{",
        ].map { [Value.text($0.key), .text($0.value)] }
        mirror.replace(nil, with: rows)
        func resolve(_ name: String) throws -> [String] {
            let query = try catalogue.queries.resolve(name).query
            return [query.service] + query.tags
        }
        #expect(try resolve("geo-a-b-primary") == ["a-b", "primary"])
        #expect(try ["geo-xy", "GEO-x", "3", "other"].flatMap(resolve) == ["xy", "exact", "exact", "${other}"])
        for name in ["2", "broken"] { #expect(throws: PreparedQueryError.self) { try resolve(name) } }

        let index = catalogue.index(of: .queries)
        mirror.replace(nil, with: rows)
        #expect(catalogue.index(of: .queries) == index)
        mirror.replace([[.text("")]], with: [])
        #expect(catalogue.index(of: .queries) > index && catalogue.queries.entry(id: "3")?.modifyIndex == index)
        #expect(throws: PreparedQueryError.notFound) { try resolve("other") }
    }

    @Test(
        "prepared queries: a field that cannot be obeyed is refused by its name",
        arguments: [
            (#""Session": "s""#, "Session"), (#""Token": "t""#, "Token"), (#""Name": """#, "Name"), (#""DNS": {"TTL": "-1s"}"#, "TTL"),
            (#""Colour": 1"#, "Colour"), (#""Service": {}"#, "Service name"),
            (#""Service": {"Service": "a", "Tags": "b"}"#, "Service.Tags"),
            (#""Service": {"Service": "a", "Connect": true}"#, "Connect"), (#""Template": {"Regexp": "a"}"#, "Type"),
            (#""Service": {"Service": "a", "Failover": {"NearestN": -1}}"#, "NearestN"),
            (#""Service": {"Service": "a", "Failover": {"Targets": [{}]}}"#, "Failover.Targets"),
            (#""Template": {"Type": "name_prefix_match", "Regexp": "("}"#, "Regexp"),
            (#""Template": {"Type": "name_prefix_match"}, "Service": {"Service": "${name}"}"#, "${name}"),
        ])
    func refusals(fields: String, named: String) throws {
        let error = try #require(throws: PreparedQueryError.self) {
            try QueryTemplate(try Self.parse(#"{"Name": "q", "Namespace": "", "Service": {"Service": "web"}, \#(fields)}"#))
        }
        #expect(error.text.contains(named))
    }

    @Test("patterns: groups are those of the leftmost match, with greedy and lazy repetition")
    func groups() throws {
        let cases = [
            ("(a+)(a*)", "baaa", ["aaa", "aaa", ""]), ("(a+?)(a*)", "aaa", ["aaa", "a", "aa"]), ("(x)|(?:y)(z)", "yz", ["yz", "", "z"]),
            ("(?P<name>[[:alpha:]_]+)([^[:digit:]])", "1a_B-2", ["a_B-", "a_B", "-"]),
            ("(?i)^(w.b)$", "WEB", ["WEB", "WEB"]), ("(a*)*b", String(repeating: "a", count: 255), []),
        ]
        for (pattern, text, groups) in cases { #expect(try TextPattern(pattern).groups(in: text) == groups, "\(pattern)") }
    }

    @Test("instance rows: an address is valid or NULL, and unknown instances are an error")
    func rows() throws {
        let source = InstanceRows(catalogue, onlyPassing: false, requested: {})
        #expect(throws: (any Error).self) { try source.rows(of: "web", tag: nil, mayWait: false) }
        catalogue.loaded()
        let addresses = ["", "fd00::1", "db.example", "10.0.0.1; }", "-x"]
        for (index, address) in addresses.enumerated() {
            let cells = CatalogueTable.cells([.text("web"), .text("[]"), .text("{}"), .integer(80), .text(address)])
            catalogue.update { $0.setService(.init(node: "a2", id: "\(index)"), cells) }
        }
        let rows = try source.rows(of: "WEB", tag: nil, mayWait: false)
        #expect(rows.map { $0[5] } == [.text("10.0.0.2:80"), .text("[fd00::1]:80"), .text("db.example:80"), .null, .null])
        #expect(rows.map { $0[8].number } == [1, 1, 1, 0, 0])
    }
}
