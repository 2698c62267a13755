// Goal: the lists of checks, a service's answer and SQL agree on the instances of doubted hosts, and follow their changes.

import PatinaCore
import PatinaIO
import PatinaLogging
import PatinaProtocol
import TestSupport
import Testing

@testable import PatinaDiscovery
@testable import PatinaFeeds
@testable import PatinaHost
@testable import PatinaServices
@testable import PatinaStore

@Suite struct ServedChecksTests {
    private let catalogue = ServiceCatalogue(now: 1)

    private static func service(_ node: String, _ name: String) -> [Value] {
        [.text(node), .text(name), .text(name), .text("[]"), .text("{}"), .integer(80), .text(""), .integer(1), .text("patina")]
    }

    private static func check(_ node: String, _ name: String, _ status: String) -> [Value] {
        [.text(node), .text(name), .text(name), .text(name), .text(""), .text(status), .text(""), .integer(1), .text("patina")]
    }

    private static func host(_ name: String, _ actor: ActorID, _ standing: HostStanding, _ state: Member.State = .alive) -> ServiceHost {
        let record = MemberRecord(actor: actor, address: Address(ipv4: 1, port: 1), generation: 1)
        return ServiceHost(record: record, name: name, state: state, since: .zero, standing: standing)
    }

    /// Host `a` has the only `db`, and shares `web` with the trusted host `b`.
    private func fill(_ standing: HostStanding, _ state: Member.State = .alive, failures: Set<UInt32> = []) {
        var update = CatalogueUpdate(isComplete: true, knowsMembers: true)
        for (node, name) in [("a", "db"), ("a", "web"), ("b", "web")] {
            update.set(Self.service(node, name), of: .services)
            update.set(Self.check(node, name, "passing"), of: .checks)
        }
        var host = Self.host("a", ActorID(high: 1, low: 1), standing, state)
        host.failures = failures
        update.setMembers([host, Self.host("b", ActorID(high: 1, low: 2), .trusted)])
        catalogue.apply(update)
        catalogue.loaded()
    }

    private func failing(on node: String? = nil) -> [String]? {
        catalogue.servedChecks(on: node)?.filter { $0.health != .passing }.map { "\($0.node)/\($0.id)" }
    }

    @Test("served checks: a doubted host passes only for the instances that have no healthy alternative")
    func doubted() {
        fill(.lastKnown, .down)
        #expect(failing() == ["a/_doubted:web"] && failing(on: "A") == failing() && failing(on: "b") == [])
        // A change at another host changes this one's list.
        let index = catalogue.index(of: .nodeChecks("a"))
        var update = CatalogueUpdate()
        update.set(Self.check("b", "web", "critical"), of: .checks)
        catalogue.apply(update)
        #expect(failing() == ["b/web"] && catalogue.index(of: .nodeChecks("a")) > index)
    }

    @Test("served checks: unknown health fails the list only in an isolation (state)", arguments: [Member.State.down, .alive])
    func unknown(state: Member.State) {
        fill(.unknown, state)
        #expect(failing() == (state == .down ? nil : ["a/serfHealth"]) && failing(on: "b") == [])
        let source = InstanceRows(catalogue, onlyPassing: false, requested: {})
        func healthy(_ service: String?) -> [String]? {
            (try? source.rows(of: service, tag: nil, mayWait: false))?.filter { $0[8] == .integer(1) }.map { $0[0].name }
        }
        #expect(healthy("db") == nil && healthy("web") == ["b"] && healthy(nil) == nil)
    }

    @Test("served checks: a failure that its host could not store takes out only its instance, and wakes its watchers")
    func namedFailure() {
        fill(.trusted)
        let topics: [CatalogueTopic] = [.health("db"), .serviceChecks("db"), .checks]
        let before = topics.map(catalogue.index)
        fill(.trusted, failures: [CheckEvidence.tag(ofCheck: "db", status: "critical")])
        #expect(failing() == ["a/db"] && catalogue.service("db")?.instances.map(\.health) == [.critical])
        #expect(zip(topics.map(catalogue.index), before).allSatisfy(>))
    }

    @Test("aliases: an alias has the health that the catalog gives its target, even if the host has a row in consul_nodes")
    func aliases() {
        func result(_ host: String?, _ service: String, id: String = "alias") -> CheckResult? {
            CheckAlias(id: id, host: host, service: service, own: "b").result(from: catalogue)
        }
        #expect(result("a", "db") == nil)
        fill(.trusted, .left)
        #expect(result("A", "db") == CheckResult(.passing, "All checks passing.") && result("a", "")?.output == "No checks found.")
        #expect(result("c", "db") == CheckResult(.critical, "no host has the name c"))
        #expect(result(nil, "db") == CheckResult(.critical, "the host b has no service with the id db"))
        #expect(result("B", "web", id: "web") == CheckResult(.passing, "No checks found."))
        fill(.trusted, failures: [CheckEvidence.tag(ofCheck: "db", status: "warning")])
        #expect(result("a", "db")?.status == .warning)
        fill(.lastKnown, .down)
        #expect(result("a", "db")?.status == .passing)
        fill(.unknown, .down)
        #expect(result("a", "db") == nil)
        fill(.failed, .down)
        catalogue.update { $0.setRecord("a", .init(address: "", meta: [MetaEntry("rack", "r1")])) }
        #expect(result("a", "db") == CheckResult(.critical, "the host a is down"))
        // The member is forgotten.
        catalogue.update { state in
            state.setClaim("a", true)
            state.setMembers([:])
        }
        #expect(result("a", "") == CheckResult(.critical, "the host a is down"))
    }

    @Test("indexes: the list of services changes with a host's metadata, by which it can be selected")
    func hostMetadata() {
        fill(.trusted)
        let before = catalogue.index(of: .services)
        catalogue.update { $0.setRecord("a", .init(address: "", meta: [MetaEntry("env", "prod")])) }
        #expect(catalogue.index(of: .services) > before)
    }

    @Test("served checks: a copy that is out of date gives the healthy instances that it has, and no empty answer")
    func staleCopy() {
        fill(.failed)
        func count(_ name: String) -> Int? { catalogue.instances(of: catalogue.service(name), upTo: .warning) { _ in true }?.count }
        #expect(["web", "db", "none"].map(count) == [2, 1, 0])
        var availability = HostView()
        availability.phase = .outOfDate
        catalogue.availability.publish(availability)
        #expect(["web", "db", "none"].map(count) == [2, nil, nil])
    }

    @Test("feed: a result stays in memory until the catalog has the row that replaces it")
    func unstored() async throws {
        let (sinks, onBarrier) = (Monitor<[String: TableInboxSink]>([:]), Monitor<(@Sendable () -> Void)?>(nil))
        var backend = ScriptedBackend()
        backend.onQuery = { (_, _) async throws(StoreError) in ScriptedBackend.rows(columns: CatalogueTable.allCases.flatMap(\.columns)) }
        backend.onFollow = { table, sink in
            if let sink = sink as? TableInboxSink {
                sinks.withLock { $0[table] = sink }
            } else {
                onBarrier.withLock { $0.take() }?()
                sink.open(SubscriptionID(.unmet))
            }
            return {}
        }
        @Sendable func commit(_ row: [Value], to table: CatalogueTable) {
            let sink = sinks.withLock { $0[table.rawValue] }
            sink?.take([.init(table: 0, after: row)], columns: table.columns)
            sink?.endBatch(changesSchema: false)
        }
        let feed = CatalogueFeed(NodeDiscoveryHost(backend, host: "a", logger: .silent) { _ in }, into: catalogue)
        let feeding = Task { await feed.run() }
        defer { feeding.cancel() }
        await feed.reload()
        commit(Self.service("a", "web"), to: .services)
        commit(Self.check("a", "web", "passing"), to: .checks)
        var own = Self.host("a", backend.actor, .trusted)
        own.unstored = ["web": .init(status: "critical", output: "")]
        catalogue.availability.publish([backend.actor: own])
        await feed.reload()
        #expect(failing() == ["a/web"])

        // The commit is delivered only if the feed waits for it.
        onBarrier.withLock { $0 = { commit(Self.check("a", "web", "critical"), to: .checks) } }
        let seen = OneShot<[String]?>()
        _ = catalogue.wait(for: .health("web"), beyond: catalogue.index(of: .health("web"))) { seen.complete(failing()) }
        own.unstored = [:]
        catalogue.availability.publish([backend.actor: own])
        #expect(await seen.wait(atMost: .seconds(60)) == ["a/web"])
    }
}
