import PatinaProtocol
import PatinaStore

/// Decides whether a node may change the shared schema, or seed it. It is a pure function of what the node knows about its cluster.
struct SchemaChangeGate {
    /// Another host that is expected to be, or to become again, a member.
    struct Peer {
        var name: String
        var isPresent = true
        /// Empty if they are not known.
        var features: MemberFeatures = []
        /// Nil if there is no health report.
        var report: NodeHealth?
        /// Nil for a host that was forgotten.
        var actor: ActorID?
    }

    /// The most hosts that a refusal names.
    private static let namedLimit = 10

    var view = HostView()
    var isSeeded = true
    /// `SchemaHealth.digest` of this node.
    var digest: UInt64 = 0
    var peers: [Peer] = []

    /// Why DDL is refused, and how to fix that; nil if it is accepted.
    var refusal: String? {
        guard view.mayWrite else { return "this host was removed from the cluster: change the schema on a member" }
        guard view.mayAnswer, view.mayRepair || isSeeded else {
            return "this host has not synced with its cluster yet, so it does not know the schema: retry later, or use another host"
        }
        let unable = peers.filter { !canFollow($0) }
        guard unable.isEmpty else { return refusal(because: unable) }
        guard !isSeeded else { return nil }
        // Seeding declares this node's tables for everyone, and cannot be repeated.
        let present = peers.filter(\.isPresent)
        let silent = present.filter { $0.report?.schema == nil }
        guard silent.isEmpty else {
            return "the shared schema is not set up until \(names(silent)) reported the tables there: retry shortly"
        }
        let different = present.filter { ![0, digest].contains($0.report?.schema?.digest) }
        guard !different.isEmpty else { return nil }
        return "the shared schema is not set up while the tables of this host differ from those of \(names(different)): give all hosts "
            + "the same schema files and run `patina reload` on each"
    }

    /// For how many retention periods a dropped table must stay before this node purges it; nil if it must not purge at present.
    ///
    /// A host that is absent, or that reports other tables, may know of a revert. A majority waits one more period for absent hosts, so
    /// that a host that never returns does not keep the tables for ever.
    var retentionsBeforePurge: Int? {
        let reports = peers.filter(\.isPresent).map(\.report?.schema)
        guard view.mayDestroy, hasMajority, reports.allSatisfy({ $0?.digest == digest && $0?.lacksMajority == false })
        else { return nil }
        return reports.count == peers.count ? 1 : 2
    }

    var migrationSupport: MigrationSupport { support(for: .migrations) }

    func support(for feature: MemberFeatures) -> MigrationSupport {
        let others = peers.filter { !$0.features.contains(feature) }
        return others.isEmpty ? .complete : others.allSatisfy(\.features.isEmpty) ? .unknown : .lacking
    }

    /// This depends on no peer's report, so hosts cannot keep each other waiting.
    var hasMajority: Bool { 2 * (peers.count(where: \.isPresent) + 1) > peers.count + 1 }

    private func canFollow(_ peer: Peer) -> Bool {
        if peer.features.contains(.sharedSchema) { return true }
        guard peer.features.isEmpty else { return false }
        if let report = peer.report { return report.schema?.isShared == true }
        // A restart makes this node forget the features of a host that is down. All hosts could follow when the schema was seeded.
        return !peer.isPresent && isSeeded
    }

    private func refusal(because unable: [Peer]) -> String {
        let (withFiles, older) = (unable.filter { $0.report?.schema != nil }, unable.filter { $0.report?.schema == nil })
        var steps: [String] = []
        if !older.isEmpty { steps.append("run Patina 0.5.0 or later with db.schema = \"shared\" on \(names(older))") }
        if !withFiles.isEmpty {
            steps.append("replace db.schema = \"files\" with \"shared\" on \(names(withFiles)), and restart the agent")
        }
        if unable.contains(where: { !$0.isPresent }) { steps.append("if a host is gone for good, run `patina cluster remove NAME`") }
        return "not every host could follow a schema change: " + steps.joined(separator: "; ")
    }

    private func names(_ peers: [Peer]) -> String {
        let listed = peers.map { $0.name + ($0.isPresent ? "" : " (not running)") }.sorted().prefix(Self.namedLimit)
        return listed.joined(separator: ", ") + (peers.count > listed.count ? " and \(peers.count - listed.count) more" : "")
    }
}
