import PatinaHost
import PatinaProtocol

/// Writes an event log for each simulated process, in the format of a recording agent (`Sources/Protocol/event-log.md`).
struct NodeLogs {
    private var logs: [(host: Int, writer: EventLogWriter)] = []
    /// For each host, the index of the log of its current process.
    private var present: [Int: Int] = [:]

    /// Starts the log of a new process.
    mutating func begin(_ host: Int, wall: Int64, now: Instant, configuration: NodeConfiguration, database: OpenedDatabase) {
        var header = EventLogHeader(
            build: "simulated", wall: wall, start: now, detail: .whole, configuration: configuration, ledger: database.ledger,
            members: database.members)
        header.absentVersions = database.absentVersions
        guard let writer = EventLogWriter(header) else { preconditionFailure("the header of a simulated node fits a record") }
        present[host] = logs.count
        logs.append((host, writer))
    }

    mutating func append(_ event: Event, of host: Int, now: Instant, effects: [Effect]) {
        guard let index = present[host] else { preconditionFailure("a node that handles events has a log") }
        guard logs[index].writer.append(event, now: now, effects: effects) else {
            preconditionFailure("an event of a simulated node fits a record")
        }
    }

    /// Finishes and returns all logs, in the order in which the processes started.
    mutating func take() -> [(host: Int, bytes: [UInt8])] {
        defer { self = NodeLogs() }
        return logs.map { log in
            var writer = log.writer
            writer.finish(.shutdown)
            return (log.host, writer.take())
        }
    }
}
