import PatinaProtocol
import Synchronization
import Testing

@testable import PatinaDiscovery
@testable import PatinaServices

// Goal: the catalogue matches the tables, whatever the order of updates, and a change wakes only the waiters that it concerns.

@Suite struct CatalogueTests {
    private let catalogue = ServiceCatalogue(now: 1_000)

    private func service(_ node: String, _ id: String, _ name: String, tags: String = "[]", address: String = "") {
        let cells = CatalogueTable.cells([.text(name), .text(tags), .text("{}"), .integer(80), .text(address)])
        catalogue.update { $0.setService(.init(node: node, id: id), cells) }
    }

    private func check(_ node: String, _ id: String, of service: String = "", _ status: String, _ output: String = "") {
        let cells = CatalogueTable.cells([.text(service), .text(id), .text(status), .text(output)])
        catalogue.update { $0.setCheck(.init(node: node, id: id), .init(serviceID: service, cells: cells)) }
    }

    private func members(_ hosts: [(name: String, state: String)]) {
        var members: NameTable<ServiceNode.MemberFacts> = [:]
        for (number, host) in zip(UInt32(1)..., hosts) {
            members[host.name] = .init(
                actor: ActorID(high: 1, low: UInt64(number)), address: Address(ipv4: 0x0A00_0000 + number, port: 4_001), region: nil,
                isPresent: host.state == "alive", hasLeft: false, distance: nil)
        }
        catalogue.update { $0.setMembers(members) }
    }

    private func healthy(_ name: String) -> [String] {
        (catalogue.service(name)?.instances ?? []).filter { $0.health == .passing }.map { "\($0.node.name)/\($0.service.id)" }
    }

    @Test("the worst check of an instance, of its host or of the cluster counts")
    func health() {
        members([("a", "alive"), ("b", "alive"), ("c", "down")])
        for node in ["c", "b", "a"] { service(node, "web", "web") }
        #expect(healthy("WEB") == ["a/web", "b/web"])
        check("a", "service:web", of: "web", "warning")
        #expect(healthy("web") == ["b/web"])
        check("b", "disk", "critical", "full")
        #expect(healthy("web") == [])
        #expect(catalogue.service("web")?.instances.map(\.health) == [.warning, .critical, .critical])
        check("b", "disk", "passing")
        members([("a", "alive"), ("b", "alive"), ("c", "alive")])
        #expect(healthy("web") == ["b/web", "c/web"])
    }

    @Test("a host that no member advertises is dead once the members are known")
    func unknownHost() {
        service("x", "web", "web")
        #expect(healthy("web") == ["x/web"])
        catalogue.update { $0.membersAreKnown() }
        #expect(healthy("web") == [])
        catalogue.update { $0.setRecords(["x": .init(address: "10.9.9.9", meta: [])]) }
        #expect(healthy("web") == ["x/web"])
        #expect(catalogue.node("X")?.address == "10.9.9.9")
    }

    @Test("a service that changes its name leaves the old one")
    func rename() {
        service("a", "1", "Old", tags: "[\"x\",\"y\"]")
        service("b", "1", "old", tags: "[\"y\",\"z\"]")
        #expect(catalogue.services().map(\.name) == ["Old"])
        #expect(catalogue.services().map(\.tags) == [["x", "y", "z"]])
        service("a", "1", "new")
        service("b", "1", "new")
        #expect(catalogue.service("old") == nil)
        #expect(catalogue.services().map(\.name) == ["new"])
        catalogue.update { for node in ["a", "b"] { $0.setService(.init(node: node, id: "1"), nil) } }
        #expect(catalogue.services().isEmpty)
    }

    @Test("who waits is woken by what concerns it, once, and by nothing else")
    func waiting() {
        service("a", "web", "web")
        service("a", "db", "db")
        let woken = Mutex<[String]>([])
        func wait(_ topic: CatalogueTopic, _ name: String) -> UInt64? {
            catalogue.wait(for: topic, beyond: catalogue.index(of: topic)) { woken.withLock { $0.append(name) } }
        }
        #expect(wait(.health("web"), "health") != nil)
        #expect(wait(.instances("web"), "instances") != nil)
        #expect(wait(.health("new"), "new") != nil)
        let forgotten = wait(.health("db"), "forgotten")
        check("a", "c", of: "db", "critical")
        #expect(woken.withLock { $0 } == ["forgotten"])
        #expect(forgotten.map { catalogue.forget($0, of: .health("db")) } == false)
        check("a", "d", of: "web", "critical")
        #expect(woken.withLock { $0 } == ["forgotten", "health"])
        service("a", "web", "web", tags: "[\"v2\"]")
        service("b", "new", "new")
        #expect(woken.withLock { $0 } == ["forgotten", "health", "instances", "new"])
        // An unchanged row wakes no waiter.
        #expect(wait(.services, "services") != nil)
        service("b", "new", "new")
        #expect(woken.withLock { $0.count } == 4)
        #expect(catalogue.wait(for: .health("web"), beyond: 1) {} == nil)
    }

    @Test("an address leads to its host, or to a service that has it for its own")
    func addresses() throws {
        members([("a", "alive")])
        service("a", "web", "web", address: "192.168.0.7")
        #expect(catalogue.owner(of: try #require(Address("10.0.0.1:9"))) == .node("a"))
        #expect(catalogue.owner(of: try #require(Address("192.168.0.7:0"))) == .service("web"))
        service("a", "web", "web", address: "192.168.0.8")
        #expect(catalogue.owner(of: try #require(Address("192.168.0.7:0"))) == nil)
    }

    @Test("a service that is looked at all the time is what it is to who looks once")
    func lookedAt() {
        var random = Random(seed: 5)
        func instances(_ catalogue: ServiceCatalogue) -> [[String]] {
            ["web", "db"].map { name in
                (catalogue.service(name)?.instances ?? []).map {
                    "\($0.node.name) \($0.service.id) \($0.service.port) \($0.checks.map(\.status)) \($0.address)"
                }
            }
        }
        var steps: [(inout CatalogueState) -> Void] = []
        for _ in 0..<400 {
            let node = ["a", "b", "c", "d"][random.below(4)]
            let (id, value, kind) = (["x", "y"][random.below(2)], random.below(3), random.below(5))
            steps.append { state in
                switch kind {
                case 0, 1:
                    let cells = CatalogueTable.cells([
                        .text(value == 0 ? "db" : "web"), .text("[]"), .text("{}"), .integer(Int64(value)), .text(""),
                    ])
                    state.setService(.init(node: node, id: id), kind == 1 && value == 0 ? nil : cells)
                case 2, 3:
                    let cells = CatalogueTable.cells([.text(""), .text(id), .text(value == 0 ? "critical" : "passing"), .text("")])
                    state.setCheck(
                        .init(node: node, id: "c\(id)"), value == 2 ? nil : .init(serviceID: kind == 2 ? id : "", cells: cells))
                default: state.setRecords([node: .init(address: "1.1.1.\(value)", meta: [])])
                }
            }
            catalogue.update(steps[steps.count - 1])
            let fresh = ServiceCatalogue(now: 1)
            fresh.update { state in for step in steps { step(&state) } }
            #expect(instances(catalogue) == instances(fresh))
        }
    }

    @Test("whatever the order of the rows, the answers are the same")
    func order() {
        var random = Random(seed: 7)
        var answers: Set<[String]> = []
        for _ in 0..<50 {
            let catalogue = ServiceCatalogue(now: 1)
            var steps: [(inout CatalogueState) -> Void] = [{ $0.membersAreKnown() }]
            for node in ["a", "b", "c"] {
                steps.append { $0.setRecords(["a": .init(address: "1.1.1.1", meta: []), "b": .init(address: "", meta: [])]) }
                for id in ["x", "y"] {
                    let cells = CatalogueTable.cells([.text(id == "x" ? "web" : node), .text("[]"), .text("{}"), .integer(1), .text("")])
                    steps.append { $0.setService(.init(node: node, id: id), cells) }
                    let check = CatalogueTable.cells([.text(""), .text(id), .text(node == "a" ? "critical" : "passing"), .text("")])
                    steps.append { $0.setCheck(.init(node: node, id: "c\(id)"), .init(serviceID: id == "x" ? id : "", cells: check)) }
                }
            }
            while !steps.isEmpty { catalogue.update(steps.remove(at: random.below(steps.count))) }
            answers.insert(
                (catalogue.service("web")?.instances ?? []).map { "\($0.node.name) \($0.health) \($0.checks.map(\.id)) \($0.address)" })
        }
        #expect(answers.count == 1)
    }

    @Test("topics: a change moves the indexes and wakes the waiters of its own service and host only")
    func topics() {
        members([("A", "alive"), ("b", "alive")])
        for (node, name) in [("A", "web"), ("b", "db")] {
            service(node, name, name)
            check(node, "c", of: name, "passing")
        }
        let topics: [CatalogueTopic] =
            ["web", "db", "none"].flatMap { [.serviceChecks($0), .health($0)] }
            + ["a", "b", "none"].flatMap { [.nodeChecks($0), .node($0)] }
        func affected(by change: () -> Void) -> Set<CatalogueTopic> {
            let before = topics.map(catalogue.index(of:))
            let numbers = zip(topics, before).map { catalogue.wait(for: $0, beyond: $1) {} ?? 0 }
            change()
            let moved = Set(zip(topics, before).filter { catalogue.index(of: $0) > $1 }.map(\.0))
            #expect(Set(zip(topics, numbers).filter { !catalogue.forget($1, of: $0) }.map(\.0)) == moved)
            return moved
        }
        let (web, db): (Set<CatalogueTopic>, Set<CatalogueTopic>) = (
            [.serviceChecks("web"), .health("web"), .nodeChecks("a")], [.serviceChecks("db"), .health("db"), .nodeChecks("b")]
        )
        #expect(affected { check("A", "c", of: "web", "critical") } == web)
        #expect(affected { service("A", "web", "web", tags: "[\"v2\"]") } == web.union([.node("a")]))
        #expect(catalogue.checks(ofService: "WEB").map { [$0.node, $0.status] + $0.serviceTags } == [["A", "critical", "v2"]])
        #expect(affected { members([("A", "alive"), ("b", "down")]) } == [.health("db"), .nodeChecks("b"), .node("b")])
        #expect(affected { catalogue.update { $0.setCheck(.init(node: "b", id: "c"), nil) } } == db)
        #expect(affected { catalogue.update { $0.setService(.init(node: "b", id: "db"), nil) } } == [.health("db"), .node("b")])
        #expect(affected { members([("A", "alive")]) } == [.nodeChecks("b"), .node("b")])
    }

    @Test("topics: no index falls when extinct topics are forgotten")
    func extinctTopics() {
        var topics = TopicIndexes(index: 1)
        topics.touch(.health("kept"), at: 2)
        for index in 3...UInt64(TopicIndexes.extinctLimit + 3) {
            topics.touch(.health("\(index)"), at: index)
            topics.retire(.health("\(index)"), at: index)
        }
        #expect(topics[.health("3")] == TopicIndexes.extinctLimit + 3 && topics[.health("kept")] == 2)
    }
}

extension CatalogueState {
    /// Replaces all rows of `consul_nodes`.
    mutating func setRecords(_ records: [String: NodeRecord]) {
        for name in Set(hosts.keys).union(records.keys) { setRecord(name, records[name]) }
    }
}
