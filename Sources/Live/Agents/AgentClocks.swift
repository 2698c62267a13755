import Glibc
import PatinaProtocol
import Synchronization

/// Controls the offsets of the agents' wall clocks in a live run. Each offset is stored in a small file that the agent reads whenever it
/// needs the time.
final class AgentClocks: Sendable {
    private struct Entry {
        var offset: Int64 = 0
        /// Rates in millionths, and since when.
        var drifts: [(partsPerMillion: Int, since: Instant)] = []

        func nanoseconds(at now: Instant) -> Int64 {
            drifts.reduce(offset) { $0 + (now - $1.since).nanoseconds / 1_000_000 * Int64($1.partsPerMillion) }
        }
    }

    /// How often the offset of a drifting clock is updated.
    private static let period: Duration = .milliseconds(100)

    private let files: AgentFiles
    private let entries: Mutex<[Entry]>

    /// - Parameter skews: how far each clock is off at first.
    init(_ files: AgentFiles, skews: [Duration]) {
        self.files = files
        entries = Mutex(
            skews.map { skew in
                var entry = Entry()
                entry.offset = skew.nanoseconds
                return entry
            })
        for node in skews.indices { write(node) }
    }

    /// What an agent's wall clock shows, in nanoseconds since 1970.
    func wall(of node: Int) -> Int64 {
        let now = Monotonic.now
        return now.nanoseconds + Monotonic.wallOffset + entries.withLock { $0[node].nanoseconds(at: now) }
    }

    func step(_ node: Int, by nanoseconds: Int64) {
        entries.withLock { $0[node].offset += nanoseconds }
        write(node)
    }

    func drift(_ node: Int, by partsPerMillion: Int) {
        entries.withLock { $0[node].drifts.append((partsPerMillion, Monotonic.now)) }
        write(node)
    }

    /// Ends a drift and immediately removes the offset that it accumulated.
    func endDrift(_ node: Int, of partsPerMillion: Int) {
        entries.withLock { entries in
            guard let index = entries[node].drifts.firstIndex(where: { $0.partsPerMillion == partsPerMillion }) else { return }
            entries[node].drifts.remove(at: index)
        }
        write(node)
    }

    /// Moves the clocks that drift, until the task is cancelled.
    func run() async throws {
        while true {
            try await Task.sleep(for: Self.period)
            for node in entries.withLock({ entries in entries.indices.filter { !entries[$0].drifts.isEmpty } }) { write(node) }
        }
    }

    /// Overwrites the eight bytes in a single write.
    private func write(_ node: Int) {
        let nanoseconds = entries.withLock { $0[node].nanoseconds(at: Monotonic.now) }
        let descriptor = open(files.clock(node), O_WRONLY | O_CREAT | O_CLOEXEC, 0o600)
        guard descriptor >= 0 else { return }
        defer { close(descriptor) }
        _ = withUnsafeBytes(of: nanoseconds.littleEndian) { pwrite(descriptor, $0.baseAddress, $0.count, 0) }
    }
}
