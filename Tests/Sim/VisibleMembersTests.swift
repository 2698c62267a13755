// Goal: simulated databases have the members table only where a query can see it.
// Method: the same scenario as it is, with a query that names the table, and with disks.

import Testing

@testable import PatinaSim

@Suite struct VisibleMembersTests {
    private static let follower = """

        [[workload]]
        kind = "subscribe"
        query = "SELECT id FROM items WHERE id IN (SELECT since FROM __PATINA_members)"
        """

    @Test("members: they are not written unless a query asks for them")
    func hidden() throws { #expect(try !Sample.scenario().showsMembers) }

    @Test("members: a query that names their table sees them")
    func asked() throws { #expect(try Sample.scenario(adding: Self.follower).showsMembers) }

    @Test("members: writing them is part of what a disk does")
    func disks() throws { #expect(try Sample.scenario("node.disk.simulated=true").showsMembers) }
}
