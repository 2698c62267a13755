/// Things that some builds can do and others cannot, so that two that can do one may use it: `docs/reference/wire-format.md`, "Attributes".
public struct MemberFeatures: OptionSet, Hashable, Sendable {
    public let rawValue: UInt64

    @inlinable
    public init(rawValue: UInt64) { self.rawValue = rawValue }

    /// Passes chunks on by the routes that they carry.
    @inlinable package static var routes: MemberFeatures { MemberFeatures(rawValue: 1 << 0) }
    /// Reads packed lists of members.
    @inlinable package static var packedLists: MemberFeatures { MemberFeatures(rawValue: 1 << 1) }
    /// Finds the actors in which two ledgers differ by sketches.
    @inlinable package static var sketches: MemberFeatures { MemberFeatures(rawValue: 1 << 2) }
    /// Reads what is compressed.
    @inlinable package static var compression: MemberFeatures { MemberFeatures(rawValue: 1 << 3) }
    /// Sends and receives snapshots. The engine sets this, because its store has to carry out each `CopyTask`.
    @inlinable package static var copies: MemberFeatures { MemberFeatures(rawValue: 1 << 5) }
    /// Tells how it is, and knows it of the others. For an engine that sends `NodeCommand.report`.
    @inlinable package static var conditions: MemberFeatures { MemberFeatures(rawValue: 1 << 6) }

    /// What the machines of this build can do, whichever engine runs them.
    package static let core: MemberFeatures = [.routes, .packedLists, .sketches]

    /// Bits above the 64th are of builds that this one cannot talk to about them.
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
