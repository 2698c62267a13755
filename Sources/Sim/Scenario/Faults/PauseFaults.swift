import PatinaProtocol

/// Makes an operator pause tables on one node, and resume them when the fault ends.
package struct TablePauseAction: FaultAction {
    package let tables: [String]
    /// The nodes that the operator tries, in order, to pause and to resume.
    package let pausers: [Int]
    package let resumers: [Int]
    /// The time that the pause has to spread. Later writes must not be merged until the fault ends.
    package let within: Duration
}

extension FaultKind {
    /// The fault kinds that are actions of an operator.
    static let operators: [FaultKind] = [
        FaultKind(
            "table-pause", "an operator pauses tables and resumes them when the fault ends; `tables.merged_while_paused` counts violations",
            keys: [
                FaultKey("select", .selector, nil, "the tables are paused on the first of these nodes that is running"),
                FaultKey(
                    "resume", .selector, .selector(.all),
                    "they are resumed on the first of these nodes that has received the pause, or else on any other"),
                FaultKey("tables", .statements, .statements(["items"]), "the names of tables that workloads write"),
                FaultKey("within", .duration, .duration(.seconds(1)), "writes within this time after the pause begins are not counted"),
            ], engines: [.sim, .live]
        ) { planning in
            planning.whole(
                TablePauseAction(
                    tables: planning.fault.pausedTables, pausers: planning.nodes(), resumers: planning.nodes("resume"),
                    within: planning.duration("within")))
        }
    ]
}

extension Fault {
    /// The tables of a `table-pause` fault.
    var pausedTables: [String] {
        guard case .statements(let names)? = values["tables"] else { return [] }
        return names
    }
}
