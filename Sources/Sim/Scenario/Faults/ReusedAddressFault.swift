import PatinaProtocol

/// Makes some nodes a cluster of their own, whose bootstrap lists name only each other. When it ends, they get their old lists back.
package struct SecondClusterAction: FaultAction {
    package let nodes: [Int]
}

extension FaultKind {
    static let reusedAddress = FaultKind(
        "reused-address",
        "the machines restart with empty disks as a second cluster; at the end, their old bootstrap lists join the two clusters",
        keys: [.select, FaultKey("down", .duration, .duration(.seconds(1)), "how long the addresses are unused"), .loses],
        engines: [.sim, .live]
    ) { planning in
        let nodes = planning.nodes()
        let restart = min(planning.start + planning.duration("down"), planning.last)
        let wipe = DiskAction(fault: .wipe, nodes: nodes, losesNothing: planning.word("loses") == "nothing")
        return planning.whole(SecondClusterAction(nodes: nodes)) + [TimedAction(start: planning.start, end: restart, action: wipe)]
    }
}
