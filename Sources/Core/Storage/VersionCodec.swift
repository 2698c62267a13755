/// Upper bounds on the lists that a decoder accepts.
package enum ListLimits {
    /// Longer lists in a frame are rejected, whatever this node's own limits for sending are, because each entry is checked against every
    /// requested range.
    static let listLimit = 65_536
    /// Interval sets with more ranges are rejected.
    static let intervalLimit = 1_048_576
}

extension ByteReader {
    /// Reads the count of a list whose elements take at least `least` bytes each, and checks it against the remaining input before the
    /// caller allocates memory.
    package mutating func readListCount(
        of what: StaticString, least: Int, limit: Int = ListLimits.listLimit
    ) throws(MalformedInput) -> Int {
        let count = try readCount(limit: limit, of: what)
        guard count <= remaining / least else { throw MalformedInput("truncated: \(count) \(what) in \(remaining) bytes") }
        return count
    }

    /// Reads the first version, then the number of versions that follow it.
    package mutating func readVersionRange() throws(MalformedInput) -> ClosedRange<UInt64> {
        let first = try readVarint()
        let (last, overflow) = first.addingReportingOverflow(try readVarint())
        guard first > 0, !overflow else { throw MalformedInput("a range of versions starts at 0 or exceeds 64 bits") }
        return first...last
    }

    package mutating func readWants(limit: Int = ListLimits.listLimit) throws(MalformedInput) -> [ReadRequest.Want] {
        let count = try readListCount(of: "wanted ranges", least: 19, limit: limit)
        var wants: [ReadRequest.Want] = []
        wants.reserveCapacity(count)
        for _ in 0..<count {
            let kind = try readByte()
            let actor = try readActor()
            switch kind {
            case 0: wants.append(.versions(actor, try readVersionRange()))
            case 1:
                let version = try readVarint()
                let sequences = try readIntervals()
                guard version > 0, !sequences.isEmpty else {
                    throw MalformedInput("a requested part of a version is empty or has version 0")
                }
                wants.append(.sequences(actor, version: version, sequences))
            default: throw MalformedInput("unknown kind \(kind) of requested range")
            }
        }
        return wants
    }

    /// Reads ascending ranges, each as its distance from the previous range and the count of numbers after its first.
    package mutating func readIntervals(limit: Int = ListLimits.intervalLimit) throws(MalformedInput) -> IntervalSet {
        let count = try readListCount(of: "intervals", least: 2, limit: limit)
        var result = IntervalSet()
        var next: UInt64 = 0
        for index in 0..<count {
            let (first, overflow) = next.addingReportingOverflow(try readVarint())
            let (last, carry) = first.addingReportingOverflow(try readVarint())
            guard !overflow, !carry, index == count - 1 || last < .max - 1 else { throw MalformedInput("intervals exceed 64 bits") }
            result.insert(first...last)
            next = last &+ 2
        }
        return result
    }

    /// Reads actors in ascending order, each with its versions.
    ///
    /// - Parameter limit: the maximum number of ranges of all actors together.
    package mutating func readVersionSets(limit: Int) throws(MalformedInput) -> VersionSets {
        var (result, rest) = (VersionSets(), limit)
        for _ in 0..<(try readListCount(of: "actors", least: 19, limit: limit)) {
            let (actor, versions) = (try readActor(), try readIntervals(limit: rest))
            guard result.keys.last.map({ $0 < actor }) ?? true else { throw MalformedInput("the actors are not in ascending order") }
            guard versions.min ?? 0 > 0 else { throw MalformedInput("a set of versions is empty or starts at 0") }
            rest -= versions.ranges.count
            result[actor] = versions
        }
        return result
    }
}

extension ByteWriter {
    package mutating func write(_ sets: VersionSets) {
        writeVarint(UInt64(sets.count))
        for (actor, versions) in sets {
            write(actor)
            writeIntervals(versions)
        }
    }

    package mutating func writeVersionRange(_ range: ClosedRange<UInt64>) {
        writeVarint(range.lowerBound)
        writeVarint(range.upperBound - range.lowerBound)
    }

    package mutating func writeWants(_ wants: [ReadRequest.Want]) {
        writeVarint(UInt64(wants.count))
        for want in wants {
            switch want {
            case .versions(let actor, let versions):
                write(UInt8(0))
                write(actor)
                writeVersionRange(versions)
            case .sequences(let actor, let version, let sequences):
                write(UInt8(1))
                write(actor)
                writeVarint(version)
                writeIntervals(sequences)
            }
        }
    }

    package mutating func writeIntervals(_ set: IntervalSet) {
        writeVarint(UInt64(set.ranges.count))
        var next: UInt64 = 0
        for range in set.ranges {
            writeVarint(range.lowerBound - next)
            writeVarint(range.upperBound - range.lowerBound)
            // Ranges are never adjacent, so the next one starts at least two numbers later.
            next = range.upperBound &+ 2
        }
    }
}
