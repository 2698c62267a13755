/// The optional protocol features that a member supports. Two members use a feature only if both advertise it
/// (`Sources/Protocol/wire-format.md`, "Attributes").
public struct MemberFeatures: OptionSet, Hashable, Sendable {
    public let rawValue: UInt64

    @inlinable
    public init(rawValue: UInt64) { self.rawValue = rawValue }

    /// Forwards chunks according to their routes.
    @inlinable package static var routes: MemberFeatures { MemberFeatures(rawValue: 1 << 0) }
    /// Reads packed member lists.
    @inlinable package static var packedLists: MemberFeatures { MemberFeatures(rawValue: 1 << 1) }
    /// Uses sketches to find the actors in which two ledgers differ.
    @inlinable package static var sketches: MemberFeatures { MemberFeatures(rawValue: 1 << 2) }
    /// Reads compressed messages.
    @inlinable package static var compression: MemberFeatures { MemberFeatures(rawValue: 1 << 3) }
    /// Sends and receives snapshots. The engine sets this, because its store has to carry out each `SnapshotTask`.
    @inlinable package static var snapshots: MemberFeatures { MemberFeatures(rawValue: 1 << 5) }
    /// Gossips health reports. An engine that sets this must send `NodeCommand.reportHealth`.
    @inlinable package static var healthReports: MemberFeatures { MemberFeatures(rawValue: 1 << 6) }
    /// Pulls the chunks of large transactions when they are offered. The engine sets this, so that older event logs replay unchanged.
    @inlinable package static var offers: MemberFeatures { MemberFeatures(rawValue: 1 << 9) }
    /// Forwards and answers the probes that find a detour around a cut between regions.
    @inlinable package static var detours: MemberFeatures { MemberFeatures(rawValue: 1 << 10) }
    /// Serves a large chunk in parts, and resumes inside it. The engine sets this, so that it can also run a node without it.
    @inlinable package static var chunkParts: MemberFeatures { MemberFeatures(rawValue: 1 << 12) }

    /// The features that this release's state machines support with any engine.
    package static let core: MemberFeatures = [.routes, .packedLists, .sketches, .detours]

    /// Bits beyond the 64th belong to newer releases and are ignored.
    package init(bytes: ArraySlice<UInt8>) {
        var value: UInt64 = 0
        for (index, byte) in bytes.prefix(8).enumerated() { value |= UInt64(byte) << UInt64(8 * index) }
        rawValue = value
    }

    package var bytes: [UInt8] {
        var rest = rawValue
        var result: [UInt8] = []
        while rest > 0 {
            result.append(UInt8(truncatingIfNeeded: rest))
            rest >>= 8
        }
        return result
    }
}

extension MemberFeatures {
    /// The member stores cluster records and obeys them. Other members defer the transactions that write them.
    package static let clusterRecords = MemberFeatures(rawValue: 1 << 11)
    /// The member answers the question which versions it has applied.
    package static let positions = MemberFeatures(rawValue: 1 << 23)
    /// The member fetches and serves the versions of built-in tables ahead of others. The engine sets this, because its store selects them.
    package static let builtInsFirst = MemberFeatures(rawValue: 1 << 33)
}
