import CSQLite
import Glibc
import PatinaCore

/// Names in `__patina_meta`.
enum Twin {
    /// While it is there, the next opening takes a new identity.
    static let floorKey = "twin_floor"
    /// What that opening has left to do.
    static let formerSiteKey = "former_site"
    static let formerFloorKey = "former_floor"
    /// What stays of it, for whoever kept the identity.
    static let leftSiteKey = "left_site"
    static let leftFloorKey = "left_floor"
    static let leftAtKey = "left_at"
    /// Stands before the time when a copy's process was started that this database has parted from.
    static let copyKeyPrefix = "copy_"
    /// Which file on which host the database is, and where its versions went on when it came there; with a number behind it, where it was
    /// before.
    static let homeKey = "home"
    static let homeFloorKey = "home_floor"

    static func key(_ name: String, _ place: Int) -> String { place == 0 ? name : "\(name)_\(place)" }

    /// An identity like `drawn` that is greater than the former one. Of two that wrote the same the greater actor is remembered: where that
    /// were the former one, a write would stay under a number that the twin has given to something else, and be offered to nobody.
    static func identity(_ drawn: ActorID, above former: ActorID) -> ActorID {
        let taken = former.bytes
        guard drawn < former, let index = taken.firstIndex(where: { $0 < .max }) else { return drawn }
        var bytes = drawn.bytes
        bytes.replaceSubrange(..<index, with: taken[..<index])
        bytes[index] = taken[index] + 1 + bytes[index] % (.max - taken[index])
        return ActorID(bytes: bytes) ?? drawn
    }

    /// The identity that the database has given up; nil when it always had its own.
    static func former(_ connection: Connection, _ sites: SiteTable) throws(StoreError) -> FormerIdentity? {
        guard let site = try Bookkeeping.readMeta(connection, leftSiteKey), let floor = try Bookkeeping.readMeta(connection, leftFloorKey),
            let startedAt = try Bookkeeping.readMeta(connection, leftAtKey), (0..<Int64(sites.count)).contains(site)
        else { return nil }
        return FormerIdentity(actor: sites.actors[Int(site)], floor: UInt64(clamping: floor), startedAt: UInt64(clamping: startedAt))
    }

    /// Tells a file from its copies: a hash of its inode and the host's name; nil where there is no file.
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
