import CSQLite
import Glibc
import PatinaCore

/// The stored state of clone resolution, which separates two databases that share an actor ID after one was copied: its keys in
/// `__patina_meta`, and how a database recognises that it is a copy.
enum CloneRecord {
    /// While this key exists, the next opening assigns a new identity.
    static let floorKey = "twin_floor"
    /// The previous identity, until that opening has reissued its versions.
    static let previousSiteKey = "former_site"
    static let previousFloorKey = "former_floor"
    /// The permanent record of the previous identity, for the node that kept it.
    static let leftSiteKey = "left_site"
    static let leftFloorKey = "left_floor"
    static let leftAtKey = "left_at"
    /// Followed by a process start time, it marks a clone that has been resolved.
    static let copyKeyPrefix = "copy_"
    /// Identifies the database's file and host, and the version floor when it arrived there. Numbered variants record earlier locations.
    static let homeKey = "home"
    static let homeFloorKey = "home_floor"

    static func key(_ name: String, _ place: Int) -> String { place == 0 ? name : "\(name)_\(place)" }

    /// Adjusts `drawn` to be greater than the previous identity. The greater actor wins a tie between equal writes. If that were the old
    /// one, the write would keep a number that the clone has used for something else, and would never be replicated.
    static func identity(_ drawn: ActorID, above former: ActorID) -> ActorID {
        let taken = former.bytes
        guard drawn < former, let index = taken.firstIndex(where: { $0 < .max }) else { return drawn }
        var bytes = drawn.bytes
        bytes.replaceSubrange(..<index, with: taken[..<index])
        bytes[index] = taken[index] + 1 + bytes[index] % (.max - taken[index])
        return ActorID(bytes: bytes) ?? drawn
    }

    /// The identity that the database has given up; nil when it has always had the same one.
    static func former(_ connection: Connection, _ sites: SiteTable) throws(StoreError) -> FormerIdentity? {
        guard let site = try Bookkeeping.readMeta(connection, leftSiteKey), let floor = try Bookkeeping.readMeta(connection, leftFloorKey),
            let startedAt = try Bookkeeping.readMeta(connection, leftAtKey), (0..<Int64(sites.count)).contains(site)
        else { return nil }
        return FormerIdentity(actor: sites.actors[Int(site)], floor: UInt64(clamping: floor), startedAt: UInt64(clamping: startedAt))
    }

    /// Distinguishes a file from its copies by a hash of its device, inode and host name. Nil when there is no file.
    static func home(_ connection: Connection) -> Int64? {
        guard let path = sqlite3_db_filename(connection.handle, "main") else { return nil }
        var status = stat()
        guard stat(path, &status) == 0 else { return nil }
        var name = [UInt8](repeating: 0, count: 256)
        name.withUnsafeMutableBytes { buffer in
            if let start = buffer.baseAddress { _ = gethostname(start.assumingMemoryBound(to: CChar.self), buffer.count - 1) }
        }
        var hasher = Fingerprint.Hasher(seed: 0x686F_6D65)
        hasher.combine(UInt64(status.st_dev))
        hasher.combine(UInt64(status.st_ino))
        for byte in name.prefix(while: { $0 != 0 }) { hasher.combine(UInt64(byte)) }
        return Int64(hasher.finish().low >> 1)
    }
}
