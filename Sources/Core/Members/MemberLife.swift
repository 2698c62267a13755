/// What tells a process from another one that runs on a copy of its database.
public struct MemberLife: Hashable, Sendable {
    /// Places that are remembered; those before them are forgotten.
    public static let homeLimit = 4

    /// A file on a host where the database was.
    public struct Home: Hashable, Sendable {
        /// Tells this place from others, mostly: 21 bits of a hash.
        public var name: UInt64
        /// The first process there gave out version numbers above this one.
        public var floor: UInt64

        public init(name: UInt64, floor: UInt64) {
            self.name = name & 0x1F_FFFF
            self.floor = floor
        }
    }

    /// Milliseconds since 1970.
    public var startedAt: UInt64
    /// The process gives out version numbers above this one.
    public var floor: UInt64
    /// The highest version of its own that the process found when it started. Numbers between this one and `floor` were skipped.
    public var head: UInt64
    /// The same as `floor` of the first process on this host and file.
    public var homeFloor: UInt64
    /// Where the database was, where it is now last. Empty when the member's build does not say.
    public var homes: [Home]

    /// - Parameter head: nil when the member's build does not say.
    public init(startedAt: UInt64, floor: UInt64, homeFloor: UInt64, head: UInt64? = nil, homes: [Home] = []) {
        self.startedAt = startedAt
        self.floor = floor
        self.head = min(head ?? floor, floor)
        self.homeFloor = homeFloor
        self.homes = homes
    }

    /// Versions above this one were written since the copy was made, by either of the two, or by a third one that both are copies of.
    public func floorSinceCopy(_ twin: MemberLife) -> UInt64 {
        guard !homes.isEmpty, !twin.homes.isEmpty else {
            return homeFloor == twin.homeFloor ? min(floor, twin.floor) : max(homeFloor, twin.homeFloor)
        }
        // Each went its own way from the last place that both have been at. Of an original and its copy only one has gone on.
        let common = homes.last { twin.homes.contains($0) }
        let next = [homes, twin.homes].compactMap { path in
            path[(common.flatMap { path.lastIndex(of: $0) }.map { $0 + 1 } ?? 0)...].first?.floor
        }
        // Neither has: a block device was copied, with the host's name.
        return next.min() ?? min(floor, twin.floor)
    }
}
