// Goal: a query that finds no healthy instance gets the last known ones, or an error, while the node may be wrong about their hosts.

import PatinaHost
import PatinaProtocol
import Testing

@testable import PatinaDiscovery
@testable import PatinaServices

@Suite struct HostDoubtTests {
    private func instance(
        _ host: String, isUp: Bool = false, _ standing: HostStanding? = nil, status: String = "passing", tag: String = ""
    ) -> ServiceView.Instance {
        var member = ServiceNode.MemberFacts(
            actor: .unmet, address: Address(ipv4: 1, port: 1), region: nil, isPresent: isUp, hasLeft: false, distance: nil)
        member.standing = standing ?? member.standing
        let checks = [
            HealthCheck(node: host, id: "serfHealth", status: isUp ? "passing" : "critical"),
            HealthCheck(node: host, id: "up", status: status),
        ]
        let node = ServiceNode(name: host, address: "10.0.0.1", member: member)
        return ServiceView.Instance(ServiceInstance(node: host, id: "web", name: "web", tags: [tag]), on: node, checks)
    }

    /// Nil for an error.
    private func healthy(_ instances: [ServiceView.Instance], upTo worst: ServiceHealth = .warning, tag: String? = nil) -> [String]? {
        ServiceView(name: "web", instances: instances).instances(upTo: worst) { tag == nil || $0.service.tags.first == tag }?
            .filter { $0.checks.allSatisfy { $0.health <= worst } }.map(\.node.name)
    }

    @Test("doubts: only instances that were healthy come back, and only for a query that has no other")
    func lastKnown() {
        let lost = [instance("a", .lastKnown, tag: "primary"), instance("b", .lastKnown, status: "critical"), instance("c")]
        #expect(healthy(lost) == ["a"])
        #expect(ServiceView(name: "web", instances: lost).instances.map(\.health) == [.passing, .critical, .critical])
        let all = lost + [instance("d", isUp: true, status: "warning")]
        #expect(healthy(all) == ["d"] && healthy(all, tag: "primary") == ["a"] && healthy(all, upTo: .passing) == ["a"])
    }

    @Test("doubts: expired health is an error, unless the answer does not depend on it")
    func expired() {
        #expect(healthy([instance("a", .unknown)]) == nil)
        #expect(healthy([instance("a", .unknown), instance("b", isUp: true)]) == ["b"])
        #expect(healthy([instance("a", .unknown, status: "critical")]) == [])
    }

    @Test("doubts: an instance is not served without an address while its host may still be learned")
    func awaited() {
        var node = ServiceNode(name: "x")
        node.isAwaited = true
        let unplaced = ServiceView.Instance(ServiceInstance(node: "x", id: "web", name: "web"), on: node, [])
        #expect(healthy([unplaced]) == nil && healthy([unplaced, instance("b", isUp: true)]) == ["b"])
    }
}
