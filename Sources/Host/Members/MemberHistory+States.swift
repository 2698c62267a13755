import PatinaProtocol

extension MemberHistory {
    /// Every member that the node, the health reports or the previous run know of, ordered by actor ID.
    ///
    /// - Parameter remembered: `MemberRoster.rememberedRows`
    func states(of node: borrowing Node, remembered: [(row: MemberChanges.Row, since: Instant?)], now: Instant) -> [HostReport] {
        let wall = wallClock() / 1_000_000
        var hosts: [ActorID: HostReport] = [:]
        func add(_ record: MemberRecord, _ state: Member.State, _ attributes: MemberAttributes, since: Instant?) {
            guard hosts[record.actor] == nil else { return }
            let member = Member(record: record, incarnation: 0, state: since == nil ? .down : state, attributes: attributes)
            var host = HostReport(MemberReport(member, standing: since == nil ? .unheard : .remembered))
            host.member.since = since.map { wall - (now - $0).milliseconds }
            host.lastHeard = host.member.since
            hosts[record.actor] = host
        }
        for report in reports(of: node.members, now: now) where report.standing == .remembered {
            var host = HostReport(report)
            host.lastHeard = report.member.state == .alive ? wall : lastAlive(report.member.record.actor) ?? report.since
            hosts[report.member.record.actor] = host
        }
        // A member that departed before this process started is known from its gossiped health report, or else from the previous run.
        for known in node.memberHealth {
            if let departure = known.departure { add(known.record, departure.state, known.attributes, since: departure.since) }
        }
        for (row, since) in remembered { add(row.record, row.state, row.attributes, since: since) }
        // The node still looks for the members of its previous cluster, which may move too. They are not expected.
        for record in node.unheardMembers where known.hosts[record.actor]?.isLeftBehind == true && hosts[record.actor] == nil {
            hosts[record.actor] = HostReport(MemberReport(Member(record: record, incarnation: 0, state: .left)))
        }
        return hosts.keys.sorted().compactMap { hosts[$0] }.markingReplaced()
    }
}
