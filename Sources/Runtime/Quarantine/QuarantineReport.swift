import Glibc
import PatinaProtocol
import PatinaStore

/// Describes a quarantine entry for operators: its ID, its cause and what to do.
package struct QuarantineReport: Hashable, Sendable {
    package let entry: QuarantineList.Entry
    /// The source of a template; nil for other work.
    package let template: String?

    /// The argument for `patina quarantine retry`.
    package var id: String { Self.id(of: entry.work) }

    static func id(of work: GuardedWork) -> String {
        if let version = work.version { return "\(version.actor)/\(version.version)" }
        return work.kind != .merges && work.kind != .snapshot ? "\(work.kind)/\(String(work.first, radix: 16))" : "\(work.kind)"
    }

    /// The name of the signal, or `corruption`.
    package var cause: String {
        let names = [
            0: "corruption", SIGSEGV: "SIGSEGV", SIGILL: "SIGILL", SIGABRT: "SIGABRT", SIGBUS: "SIGBUS", SIGTRAP: "SIGTRAP",
            SIGFPE: "SIGFPE",
        ]
        return names[entry.signal] ?? "signal \(entry.signal)"
    }

    package var since: String { utcText(unixMilliseconds: entry.time) }

    /// What the agent was doing.
    var activity: String {
        let work = entry.work
        return switch work.kind {
        case .version: "merging version \(work.third) of \(ActorID(high: work.first, low: work.second))"
        case .row: "writing a held or repaired row of table \(work.table ?? "")"
        case .merges: "merging changes from other nodes"
        case .snapshot: "installing a snapshot"
        case .template: "rendering the template \(template ?? id)"
        case .schema: "applying the schema files"
        case .table: "applying a schema change to table \(work.table ?? "")"
        case .derived: "rebuilding an index or the stored generated columns of table \(work.table ?? "")"
        }
    }

    /// What is wrong, and what to do.
    package var problem: String {
        let retry = "run `patina debug quarantine retry \(id)`" + (entry.work.kind == .schema ? ", then `patina reload`" : "")
        let (effect, fix) =
            switch entry.work.kind {
            case .version: ("this node lacks its changes", "overwrite or delete its rows on another node")
            case .row: ("the row stays as it is", "overwrite or delete the row")
            case .merges:
                (
                    "this node merges nothing, because no single version explains the crashes or more than \(QuarantineList.limit) do",
                    "fix the cause"
                )
            case .snapshot: ("this node catches up by sync", "fix the cause")
            case .template: ("its file stays as it is", "change the template, or fix its rows")
            case .schema: ("the tables are unchanged", "change the files, or fix the rows")
            case .table: ("the change is not in force on this node", "revert the change, or fix the rows")
            case .derived: ("the index is suspended or the columns keep their values", "change the definition, or fix the rows")
            }
        let crash = entry.signal == 0 ? "ended the agent with a database corruption error" : "crashed the agent with \(cause)"
        let advice = entry.signal == 0 ? "stop the agent, repair what `patina debug db check` finds" : "upgrade Patina, or \(fix)"
        return "quarantined: \(activity) \(crash), so \(effect): \(advice) and \(retry)"
    }
}
