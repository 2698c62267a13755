import PatinaIO
import PatinaProtocol
import PatinaSim

/// Applies disk faults to the agents' database files in a live run. A running agent must be paused meanwhile.
struct AgentDisk: Sendable {
    let files: AgentFiles

    /// The files that survive a power loss, which excludes the shared-memory file.
    private static let parts = DiskFault.File.allCases.map(\.suffix)
    private static let all = parts + ["-shm"]

    private func copy(_ node: Int, _ mark: UInt64) -> String { "\(files.folder(node))/copy-\(mark)" }

    /// Removes all files of a database.
    func wipe(_ node: Int) {
        for suffix in Self.all { AgentFiles.remove(files.database(node) + suffix) }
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

    /// Flips random bits in a file, unless it is empty or missing.
    func flip(_ node: Int, _ file: DiskFault.File, bits: Int, using random: inout Random) throws(LiveError) {
        let path = files.database(node) + file.suffix
        guard var bytes = try? Files.read(path), !bytes.isEmpty else { return }
        for _ in 0..<bits { bytes[random.below(bytes.count)] ^= 1 << UInt8(random.below(8)) }
        do throws(SystemError) {
            try Files.write(bytes, to: path)
        } catch {
            throw LiveError("cannot write \(path): \(error.reason)")
        }
    }
}
