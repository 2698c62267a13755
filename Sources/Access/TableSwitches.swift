import PatinaProtocol
import PatinaStore

/// A backend whose tables can be paused (`docs/guides/pause-a-table.md`).
package protocol TableSwitches: AgentBackend {
    /// Every replicated table, and whether this node merges what others write to it.
    func tableSpreads() async throws(StoreError) -> [TableSpread]

    /// Pauses a table everywhere, or resumes it.
    ///
    /// - Parameter host: this one, as people know it.
    /// - Returns: the version that tells the others; nil when there was nothing to resume.
    func setPaused(_ isPaused: Bool, table: String, host: String) async throws(StoreError) -> UInt64?
}
