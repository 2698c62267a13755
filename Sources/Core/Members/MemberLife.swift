/// Describes one run of a member's process: when it started, and which version numbers it may use. Two processes that share an actor ID,
/// because a database was cloned, compare these to find where their histories diverged.
public struct MemberLife: Hashable, Sendable {
    /// The number of locations kept. Older ones are dropped.
    public static let homeLimit = 4

    /// A location of the database: one file on one host.
    public struct Home: Hashable, Sendable {
        /// 21 bits of a hash, which usually distinguish this location from others.
        public var name: UInt64
        /// The first process at this location used version numbers above this one.
        public var floor: UInt64

        public init(name: UInt64, floor: UInt64) {
            self.name = name & 0x1F_FFFF
            self.floor = floor
        }
    }

    /// Milliseconds since 1970.
    public var startedAt: UInt64
    /// The process uses version numbers above this one.
    public var floor: UInt64
    /// The highest own version that the process found at its start. The numbers after it, up to `floor`, were skipped.
    public var head: UInt64
    /// The `floor` of the first process on this host and file.
    public var homeFloor: UInt64
    /// The database's locations, the current one last. Empty for releases that do not advertise them.
    public var homes: [Home]

    /// - Parameter head: nil for releases that do not advertise it.
    public init(startedAt: UInt64, floor: UInt64, homeFloor: UInt64, head: UInt64? = nil, homes: [Home] = []) {
        self.startedAt = startedAt
        self.floor = floor
        self.head = min(head ?? floor, floor)
        self.homeFloor = homeFloor
        self.homes = homes
    }

    /// The version at which the two histories diverged. Later versions were written after the cloning, by one of the two or by a common
    /// ancestor.
    public func floorSinceCopy(_ twin: MemberLife) -> UInt64 {
        guard !homes.isEmpty, !twin.homes.isEmpty else {
            return homeFloor == twin.homeFloor ? min(floor, twin.floor) : max(homeFloor, twin.homeFloor)
        }
        // The histories diverge after the last common location. Of an original and its clone, only the clone has moved on from there.
        let common = homes.last { twin.homes.contains($0) }
        let next = [homes, twin.homes].compactMap { path in
            path[(common.flatMap { path.lastIndex(of: $0) }.map { $0 + 1 } ?? 0)...].first?.floor
        }
        // If neither has moved, a block device was cloned together with the host name.
        return next.min() ?? min(floor, twin.floor)
    }
}
