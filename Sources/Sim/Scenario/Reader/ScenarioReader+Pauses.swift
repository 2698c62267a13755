/// Validates the faults that pause tables.
extension ScenarioReader {
    /// Rejects a pause of a table that no workload writes, because it would test nothing.
    func validatePauses(of scenario: Scenario) throws(ScenarioError) {
        let names = scenario.writtenTables.map(\.name) + scenario.migratedTables
        for (index, fault) in scenario.faults.enumerated() {
            for name in fault.pausedTables where !names.contains(name) {
                throw source.error(
                    at: [.key("fault"), .index(index), .key("tables")], "no workload writes a table \"\(name)\"",
                    unknown: name, among: names)
            }
        }
    }
}
