// Goal: the catalog moves from one committed state to the next in a single step, however the rows of the tables arrive.

import PatinaCore
import PatinaFeeds
import Synchronization
import Testing

@testable import PatinaDiscovery
@testable import PatinaServices
@testable import PatinaStore

@Suite struct CatalogueUpdateTests {
    private func service(_ node: String, _ id: String, source: Value = .text("patina")) -> [Value] {
        [.text(node), .text(id), .text("web"), .text("[]"), .text("{}"), .integer(80), .text(""), .integer(1), source]
    }

    private func check(_ node: String, _ id: String, _ status: String, source: Value = .text("patina")) -> [Value] {
        [.text(node), .text(id), .text(id), .text("web"), .text(""), .text(status), .text(""), .integer(1), source]
    }

    private func member(hasLeft: Bool) -> ServiceNode.MemberFacts {
        .init(
            actor: ActorID(high: 1, low: 1), address: Address(ipv4: 1, port: 1), region: nil, isPresent: !hasLeft, hasLeft: hasLeft,
            distance: nil)
    }

    private static func summary(_ catalogue: ServiceCatalogue) -> [String] {
        (catalogue.service("web")?.instances ?? []).map { "\($0.node.name)/\($0.service.id) \($0.health)" }
    }

    @Test("updates: a watcher never sees an instance without its check", arguments: [1, ServiceCatalogue.rowsUnderLock])
    func oneStep(count: Int) {
        let catalogue = ServiceCatalogue(now: 1)
        let seen = Mutex<[[ServiceHealth]]>([])
        for exists in [true, false] {
            var update = CatalogueUpdate()
            for id in 0..<count {
                update.set(service("a", "\(id)"), of: .services, exists: exists)
                update.set(check("a", "\(id)", "critical"), of: .checks, exists: exists)
            }
            _ = catalogue.wait(for: .health("web"), beyond: catalogue.index(of: .health("web"))) {
                seen.withLock { $0.append(catalogue.service("web")?.instances.map(\.health) ?? []) }
            }
            catalogue.apply(update)
        }
        #expect(seen.withLock { $0 } == [Array(repeating: .critical, count: count), []] && catalogue.version == 2)
    }

    @Test("updates: a result that overtakes its check finds its service by a default ID (ID)", arguments: ["service:x", "disk"])
    func partialCheck(id: String) {
        let catalogue = ServiceCatalogue(now: 1)
        var update = CatalogueUpdate()
        for name in ["x", "y"] { update.set(service("a", name), of: .services) }
        update.set([.text("a"), .text(id), .text(""), .text(""), .text(""), .text("critical"), .text(""), .integer(1), .null], of: .checks)
        catalogue.apply(update)
        #expect(Self.summary(catalogue) == ["a/x critical", id == "disk" ? "a/y critical" : "a/y passing"])
    }

    @Test("updates: step by step they give the same catalog as a load, while hosts leave, return and are forgotten")
    func sameAsLoad() {
        var random = Random(seed: 3)
        let (followed, reloaded) = (ServiceCatalogue(now: 1), ServiceCatalogue(now: 1))
        var all = CatalogueUpdate(isComplete: true, members: [:], knowsMembers: true)
        followed.apply(all)
        var seen: Set<[String]> = []
        for _ in 0..<400 {
            var update = CatalogueUpdate()
            for _ in 0...random.below(2) {
                let (node, id, exists) = (["a", "b"][random.below(2)], ["x", "y"][random.below(2)], random.below(3) > 0)
                let source = [Value.text("patina"), .null, .text("own")][random.below(3)]
                switch random.below(5) {
                case 0: update.set(service(node, id, source: source), of: .services, exists: exists)
                case 1: update.set(check(node, id, "warning", source: source), of: .checks, exists: exists)
                case 2: update.set([.text(node), .text("10.0.0.1"), .text("{}")], of: .nodes, exists: exists)
                case 3: update.setDetails([.text(node), .text(AgentClaim.kind), .text(""), .text("{}")], exists: exists)
                default:
                    all.members?[node] = random.below(2) == 0 ? member(hasLeft: !exists) : nil
                    update.members = all.members
                }
            }
            all.append(update)
            // A load does not name the deleted rows.
            (all.services, all.checks) = (all.services.filter { $1 != nil }, all.checks.filter { $1 != nil })
            for (name, record) in all.records where record == nil { all.records[name] = nil }
            for (name, isClaimed) in all.claims where !isClaimed { all.claims[name] = nil }
            followed.apply(update)
            reloaded.apply(all)
            let fresh = ServiceCatalogue(now: 1)
            fresh.apply(all)
            for catalogue in [followed, reloaded] {
                #expect(Self.summary(catalogue) == Self.summary(fresh) && catalogue.checks() == fresh.checks())
                #expect(catalogue.checks(ofService: "web") == fresh.checks().filter { $0.serviceName == "web" })
            }
            for (name, member) in all.members ?? [:] where member.hasLeft { #expect(followed.instances(on: name).isEmpty) }
            seen.insert(Self.summary(followed))
        }
        #expect(seen.count > 20)
    }

    @Test("tables: only the services and the checks must have the expected columns")
    func otherColumns() throws {
        for table in [FollowedTable.catalogue(.nodes), .details, .mirrored(PreparedQueryMirror(ServiceCatalogue(now: 1)))] {
            let isIgnored = try table.projection(from: ["id"]) == nil
            #expect(isIgnored)
        }
        #expect(throws: CatalogueError.self) { _ = try FollowedTable.catalogue(.checks).projection(from: ["id"]) }
    }

    @Test("inbox: the first sink of a missing table announces its creation to later generations")
    func missingTable() throws {
        let inbox = TableInbox()
        let generation = try #require(inbox.takeGap()).generation
        let sink = TableInboxSink(.details, inbox, generation: generation)
        sink.refuse(.query("no table", code: .noSuchTable))
        inbox.interrupt()
        #expect(inbox.takeGap()?.generation == generation + 1 && inbox.awaits(.details))
        sink.tableWasCreated()
        #expect(inbox.takeGap()?.generation == generation + 2 && !inbox.awaits(.details))
    }

    @Test("inbox: it hands out whole commits only, and none after a table has missed rows")
    func inbox() throws {
        let inbox = TableInbox()
        let generation = try #require(inbox.takeGap()).generation
        let (services, checks) = (
            TableInboxSink(.catalogue(.services), inbox, generation: generation),
            TableInboxSink(.catalogue(.checks), inbox, generation: generation)
        )
        func deleteCheck() { checks.take([.init(table: 0, before: check("a", "x", "critical"))], columns: CatalogueTable.checks.columns) }
        deleteCheck()
        #expect(inbox.take(hasLoaded: false)?.changes.count == 0)
        services.take([.init(table: 0, before: service("a", "x"))], columns: CatalogueTable.services.columns)
        checks.endBatch(changesSchema: false)
        #expect(inbox.take(hasLoaded: false)?.changes.count == 2)

        checks.endBatch(changesSchema: true)
        #expect(inbox.take(hasLoaded: false) == nil && inbox.take(hasLoaded: true) != nil)
        #expect(inbox.takeGap()?.generation == generation)

        deleteCheck()
        services.end(.failed("too many rows", code: .historyLost))
        checks.endBatch(changesSchema: false)
        #expect(inbox.take(hasLoaded: true) == nil && inbox.takeGap()?.generation == generation + 1)
        deleteCheck()
        checks.endBatch(changesSchema: false)
        #expect(inbox.take(hasLoaded: true)?.changes.count == 0)
    }
}
