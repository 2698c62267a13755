import CSQLite
import Glibc
import PatinaCore

/// A number that changes when a database is restored or copied, so that state in other files can tell that it no longer belongs to it. It
/// is 0 until then.
///
/// Unlike `CloneRecord.home`, it ignores the host name and the device, which change whenever a container is created again.
enum Lineage {
    private static let (key, fileKey) = ("lineage", "lineage-file")

    static func read(_ connection: Connection) throws(StoreError) -> UInt64 {
        UInt64(bitPattern: try Bookkeeping.readMeta(connection, key) ?? 0)
    }

    static func inode(_ connection: Connection) -> Int64? {
        var status = stat()
        guard let path = sqlite3_db_filename(connection.handle, "main"), stat(path, &status) == 0 else { return nil }
        return Int64(truncatingIfNeeded: status.st_ino)
    }

    /// Call it at each opening.
    ///
    /// - Parameter file: differs between a file and its copies.
    static func update(
        _ connection: Connection, file: Int64, _ facts: VersionPlan.Facts, _ plan: VersionPlan, isBackup: Bool
    ) throws(StoreError) {
        let previous = try Bookkeeping.readMeta(connection, fileKey)
        if file != previous { try Bookkeeping.writeMeta(connection, fileKey, file) }
        guard isBackup || plan.isFromClock || file != previous ?? file else { return }
        let lineage = VersionPlan.scatter(actor: facts.actor, generation: plan.generation, wall: facts.wall) | 1
        try Bookkeeping.writeMeta(connection, key, Int64(bitPattern: lineage))
    }
}
