import Glibc
import PatinaIO
import PatinaProtocol
import PatinaSim
import PatinaStore

/// Applies disk faults to the agents' database files in a live run. A running agent must be paused meanwhile.
struct AgentDisk: Sendable {
    let files: AgentFiles

    /// The files that survive a power loss, which excludes the shared-memory file.
    private static let parts = DiskFault.File.allCases.map(\.suffix)
    private static let all = parts + ["-shm"]
    private static let copyPrefix = "copy-"
    private static let lockWait = Duration.seconds(2)

    private func copy(_ node: Int, _ mark: UInt64) -> String { "\(files.folder(node))/\(Self.copyPrefix)\(mark)" }

    /// Removes all files of a database.
    func wipe(_ node: Int) {
        for suffix in Self.all { AgentFiles.remove(files.database(node) + suffix) }
    }

    /// Also removes what an agent keeps beside its database, such as the cluster's identity and renewed certificates.
    func erase(_ node: Int) {
        for name in (try? Files.list(files.folder(node))) ?? [] where name.contains(AgentFiles.databaseName) {
            AgentFiles.remove("\(files.folder(node))/\(name)")
        }
    }

    /// Moves the files of a new machine into place. It has none of the old machine's backups.
    func replace(_ node: Int, by folder: String) throws {
        erase(node)
        for name in try Files.list(files.folder(node)) where name.hasPrefix(Self.copyPrefix) {
            AgentFiles.remove("\(files.folder(node))/\(name)")
        }
        for name in try Files.list(folder) {
            let target = "\(files.folder(node))/\(name)"
            AgentFiles.remove(target)
            guard rename("\(folder)/\(name)", target) == 0 else { throw SystemError("cannot replace \(target)") }
        }
    }

    /// Copies another agent's database, identity ranges and schema files.
    func clone(_ source: Int, onto node: Int) throws(LiveError) {
        wipe(node)
        try files.writeSchema([], of: node)
        let schema = ((try? Files.list(files.folder(source) + "/schema")) ?? []).map { "schema/" + $0 }
        for name in (Self.parts + ["-identities"]).map({ AgentFiles.databaseName + $0 }) + schema {
            let path = "\(files.folder(source))/\(name)"
            if Files.exists(path) { try AgentFiles.copy(path, to: "\(files.folder(node))/\(name)") }
        }
    }

    /// Changes rows through SQLite, whose locks let the agent keep running. Returns whether a row has changed.
    func write(_ action: ForeignWriteAction, to table: WorkloadTable, at node: Int, using random: inout Random) -> Bool {
        guard Files.exists(files.database(node)), let connection = try? Connection.unguarded(.file(files.database(node))) else {
            return false
        }
        defer { connection.close() }
        guard (try? connection.execute("PRAGMA busy_timeout = \(Self.lockWait.milliseconds)")) != nil,
            (try? connection.execute("BEGIN IMMEDIATE")) != nil
        else { return false }
        return action.apply(to: table, through: connection, using: &random) && (try? connection.execute("COMMIT")) != nil
    }

    /// Saves a byte-for-byte backup.
    func keep(_ node: Int, mark: UInt64) throws(LiveError) {
        for suffix in Self.parts where Files.exists(files.database(node) + suffix) {
            try AgentFiles.copy(files.database(node) + suffix, to: copy(node, mark) + suffix)
        }
    }

    /// Restores a backup byte for byte.
    func restore(_ node: Int, mark: UInt64, _ reservation: DiskFault.Reservation) throws(LiveError) {
        for suffix in Self.all {
            let isReservation = suffix == DiskFault.File.reservation.suffix
            if isReservation, reservation == .kept { continue }
            AgentFiles.remove(files.database(node) + suffix)
            guard !isReservation || reservation == .old, Files.exists(copy(node, mark) + suffix) else { continue }
            try AgentFiles.copy(copy(node, mark) + suffix, to: files.database(node) + suffix)
        }
    }

    /// Flips random bits in a file. Returns false if it is empty or missing.
    func flip(_ node: Int, _ file: DiskFault.File, bits: Int, using random: inout Random) throws(LiveError) -> Bool {
        let path = files.database(node) + file.suffix
        guard var bytes = try? Files.read(path), !bytes.isEmpty else { return false }
        for _ in 0..<bits { bytes[random.below(bytes.count)] ^= 1 << UInt8(random.below(8)) }
        do throws(SystemError) {
            try Files.write(bytes, to: path)
        } catch {
            throw LiveError("cannot write \(path): \(error.reason)")
        }
        return true
    }
}
