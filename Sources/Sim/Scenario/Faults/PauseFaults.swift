import PatinaProtocol

/// An operator pauses tables at one node, and resumes them at the end.
package struct TablePauseAction: FaultAction {
    package let tables: [String]
    /// Where that is done, in the order in which the operator tries them.
    package let pausers: [Int]
    package let resumers: [Int]
    /// What is written later than so long after the beginning must not be merged before the end.
    package let within: Duration
}

extension FaultKind {
    /// What operators do.
    static let operators: [FaultKind] = [
        FaultKind(
            "table-pause", "an operator pauses tables, and resumes them at the end; `tables.merged_while_paused` says whether that held",
            keys: [
                FaultKey("select", .selector, nil, "they are paused at the first of these nodes that runs"),
                FaultKey("resume", .selector, .selector(.all), "and resumed at the first of these that knows of the pause, or at another"),
                FaultKey("tables", .statements, .statements(["items"]), "a list of names of tables that workloads write"),
                FaultKey("within", .duration, .duration(.seconds(1)), "what is written earlier in the pause is not counted"),
            ], notLive: "a live run is judged by the writes of its workloads, and a pause is none of them"
        ) { planning in
            planning.whole(
                TablePauseAction(
                    tables: planning.fault.pausedTables, pausers: planning.nodes(), resumers: planning.nodes("resume"),
                    within: planning.duration("within")))
        }
    ]
}

extension Fault {
    /// The tables of a table-pause.
    var pausedTables: [String] {
        guard case .statements(let names)? = values["tables"] else { return [] }
        return names
    }
}
