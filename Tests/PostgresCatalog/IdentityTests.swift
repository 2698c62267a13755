import PatinaCore
import PatinaPostgresTypes
import Synchronization
import Testing

@testable import PatinaHost
@testable import PatinaPostgresCatalog

struct IdentityTests {
    private final class Disk: Sendable {
        let text = Mutex<String?>(nil)
        let isFull = Atomic(false)

        func allocator(_ node: UInt64, isFounder: Bool = false, lineage: UInt64 = 0, salt: UInt64 = 0) -> IdentityAllocator {
            IdentityAllocator(
                node: ActorID(high: 7, low: node), isFounder: isFounder, lineage: lineage, salt: salt, saved: text.withLock { $0 }
            ) { [self] new in
                if isFull.load(ordering: .relaxed) { throw PostgresError("53100", "the disk is full") }
                text.withLock { $0 = new }
            }
        }
    }

    private func sequence(_ width: IdentityWidth, start: Int64 = 1, increment: Int64 = 1) -> CatalogSequence {
        CatalogSequence(
            oid: 1, name: "s", key: "s", width: width, start: start, increment: increment, storedTable: "t",
            owner: .init(tableOID: 2, table: "t", column: "id", columnNumber: 1))
    }

    @Test func aNodeThatIsAloneCountsWithoutGapsToTheEndOfTheType() throws {
        let (allocator, small) = (Disk().allocator(1, isFounder: true), sequence(.small, start: 31_000))
        #expect(try (31_000...32_767).allSatisfy { try allocator.next(small) == $0 })
        #expect(#expect(throws: PostgresError.self) { try SessionSequences(allocator).next(small) }?.code == "2200H")
    }

    @Test func startAndIncrementApply() throws {
        let (allocator, steps) = (Disk().allocator(1, isFounder: true), sequence(.regular, start: 5_000_000, increment: 10))
        #expect(try [allocator.next(steps), allocator.next(steps)] == [5_000_000, 5_000_010])
    }

    @Test(arguments: IdentityWidth.allCases) func nodesThatKnowEachOtherGetDifferentRangesWithoutSeeingAClaim(_ width: IdentityWidth) throws
    {
        let nodes = (1...100).map { ActorID(high: 7, low: $0) }
        var ranges: [IdentityRange] = []
        for node in nodes {
            let allocator = Disk().allocator(node.low, isFounder: node.low == 1)
            allocator.update(rivals: nodes.filter { $0 != node }.map(IdentityRival.init))
            let value = try allocator.next(sequence(width))
            #expect((value == 1) == (node.low == 1) && value <= width.maximum)
            #expect(!ranges.contains { $0.values.contains(value) })
            ranges += allocator.ownRanges
        }
        #expect(!ranges.contains { range in ranges.contains(where: range.overlaps) })
    }

    /// With about a million possible first ranges, 300 nodes should all differ. Among the 4,096 starts of zones, about eight would not.
    @Test func nodesThatKnowOnlyOtherNodesRarelyDrawTheSameRange() throws {
        let rivals = (1_001...1_007).map { IdentityRival(ActorID(high: 7, low: $0)) }
        let values = try (1...300 as ClosedRange<UInt64>).map { node in
            let allocator = Disk().allocator(node)
            allocator.update(rivals: rivals)
            return try allocator.next(sequence(.regular))
        }
        #expect(Set(values).count == values.count)
    }

    @Test func aNodeThatHasNotCaughtUpLeavesItsRangeOnlyIfItNeedsAValue() throws {
        let (disk, regular) = (Disk(), sequence(.regular))
        #expect(try disk.allocator(1, isFounder: true).next(regular) == 1)
        let patient = disk.allocator(1, isFounder: true, salt: 1)
        for isVerified in [false, true] { patient.setVerified(isVerified) }
        #expect(try patient.next(regular) < 100)
        let hasty = disk.allocator(1, isFounder: true, salt: 2)
        hasty.setVerified(false)
        #expect(try hasty.next(regular) >= IdentityWidth.regular.blockSize)
    }

    @Test func aLargeIncrementDoesNotTakeARangeForEachValue() throws {
        let allocator = Disk().allocator(1)
        allocator.update(rivals: [IdentityRival(ActorID(high: 7, low: 2))])
        for _ in 0..<3_000 { _ = try allocator.next(sequence(.regular, increment: 5_000)) }
        #expect(allocator.ownRanges.count < 100)
    }

    @Test func scarcityIsReportedBeforeTheValuesRunOut() throws {
        var (published, warnings): ([IdentityRange], Int) = ([], 0)
        for node in UInt64(1)...2_000 {
            let allocator = Disk().allocator(node)
            allocator.update(published: published)
            guard (try? allocator.next(sequence(.small))) != nil else { break }
            published += allocator.ownRanges
            if allocator.scarceWidths == [.small] { warnings += 1 }
        }
        #expect((1_000..<1_024).contains(published.count) && warnings > 200)
    }

    @Test func valuesIncreaseAcrossRestartsAndRanges() throws {
        let (disk, small) = (Disk(), sequence(.small))
        var last: Int64 = 0
        for round in 0..<40 {
            let allocator = disk.allocator(1)
            for _ in 0...round {
                let value = try allocator.next(small)
                #expect(value > last && allocator.ownRanges.contains { $0.values.contains(value) })
                last = value
            }
        }
        #expect(disk.allocator(1).ownRanges.count > 1)
        #expect(disk.allocator(2).ownRanges.isEmpty)
    }

    @Test func noValueIsHandedOutWithoutBeingSaved() throws {
        let disk = Disk()
        let allocator = disk.allocator(1, isFounder: true)
        disk.isFull.store(true, ordering: .relaxed)
        #expect(#expect(throws: PostgresError.self) { try SessionSequences(allocator).next(sequence(.big)) }?.code == "58030")
        disk.isFull.store(false, ordering: .relaxed)
        #expect(try allocator.next(sequence(.big)) == 1)
        #expect(try disk.allocator(1, isFounder: true).next(sequence(.big)) > 1)
    }

    @Test func theHigherOfTwoNodesLeavesAnOverlappingRange() throws {
        let (low, high, regular) = (Disk().allocator(1, isFounder: true), Disk().allocator(2, isFounder: true), sequence(.regular))
        #expect(try low.next(regular) == high.next(regular))
        let published = low.ownRanges + high.ownRanges
        for allocator in [low, high] { allocator.update(published: published) }
        #expect(try low.next(regular) == 2)
        #expect(try high.next(regular) >= IdentityWidth.regular.blockSize)
        #expect(high.ownRanges.map(\.isRetired) == [true, false])
    }

    @Test func aLostCounterContinuesAfterTheTablesRows() throws {
        let (allocator, big) = (Disk().allocator(1, isFounder: true), sequence(.big))
        allocator.seed(try #require(allocator.probes(for: [big]).first), highest: .integer(41))
        #expect(allocator.probes(for: [big]).isEmpty)
        #expect(try allocator.next(big) == 42)
    }

    @Test func aFailedProbeLeavesTheCounterUnknown() throws {
        let (session, big) = (SessionSequences(Disk().allocator(1, isFounder: true)), sequence(.big))
        let probe = try #require(session.allocator.probes(for: [big]).first)
        session.allocator.seed(probe, highest: nil)
        #expect(session.allocator.probes(for: [big]).count == 1)
        session.noteFailure(of: probe, code: "53000")
        #expect(#expect(throws: PostgresError.self) { try session.next(big) }?.code == "53000")
    }

    @Test(arguments: [1, 900] as [Int64]) func aCrashDuringTheCommitOfARestartRepeatsNoValue(_ value: Int64) throws {
        let (disk, big) = (Disk(), sequence(.big))
        let allocator = disk.allocator(1, isFounder: true)
        try allocator.set(big, to: 500, isCalled: true)
        var pending = PendingCounter(big, at: value, isCalled: false)
        #expect(try allocator.next(big, from: &pending) == value)
        try allocator.prepare([pending])
        #expect(try disk.allocator(1, isFounder: true).next(big) == max(500, value) + 1)
        allocator.finish([pending], isCommitted: true)
        #expect(try disk.allocator(1, isFounder: true).next(big) == value + 1)
    }

    @Test func setvalNeverMovesANodeIntoAnotherNodesRange() throws {
        let (session, big) = (SessionSequences(Disk().allocator(1)), sequence(.big))
        #expect(#expect(throws: PostgresError.self) { try session.last() }?.code == "55000")
        let first = try session.next(big)
        try session.set(big, to: first + IdentityWidth.big.blockSize, isCalled: true)
        #expect(try session.next(big) == first + 1)
        try session.set(big, to: first + 100, isCalled: false)
        #expect(try [session.next(big), session.current(big), session.last()] == [first + 100, first + 100, first + 100])
    }

    @Test func setvalOutsideTheRangesSkipsLoadedRows() throws {
        let (allocator, big) = (Disk().allocator(1), sequence(.big))
        let first = try allocator.next(big)
        for (highest, expected) in [(first + 50, first + 51), (first, first + 52)] {
            try allocator.set(big, to: 7, isCalled: true)
            allocator.seed(try #require(allocator.probes(for: [big]).first), highest: .integer(highest))
            #expect(try allocator.next(big) == expected)
        }
    }

    @Test func anUnusedCounterIsProbedAgainAfterARestart() throws {
        let (disk, unused) = (Disk(), sequence(.big))
        var used = unused
        used.key = "used"
        let allocator = disk.allocator(1)
        for probe in allocator.probes(for: [unused, used]) { allocator.seed(probe, highest: .null) }
        _ = try allocator.next(used)
        #expect(disk.allocator(1).probes(for: [unused, used]).map(\.sequence.key) == ["s"])
    }

    @Test(arguments: [true, false]) func eachRestoreOfOneBackupGetsItsOwnRange(_ isFounder: Bool) throws {
        let (original, big) = (Disk().allocator(1, isFounder: isFounder), sequence(.big))
        var values = [try original.next(big)]
        // The backup may predate the first claim.
        for (salt, published) in [(1, original.ownRanges), (2, original.ownRanges), (3, []), (4, [])] as [(UInt64, [IdentityRange])] {
            let restored = Disk().allocator(1, isFounder: isFounder, lineage: salt, salt: salt)
            restored.update(published: published)
            #expect(restored.isOutdated && !restored.retireRanges(at: 70))
            values.append(try restored.next(big))
        }
        #expect(Set(values.map { $0 / IdentityWidth.big.blockSize }).count == 5)
    }

    @Test(arguments: [true, false]) func aRollbackToBeforeTheFirstClaimDoesNotRepeatIt(_ restarts: Bool) throws {
        let (disk, big) = (Disk(), sequence(.big))
        let lost = try Disk().allocator(1).next(big)
        let rolledBack = disk.allocator(1, salt: 1)
        #expect(rolledBack.retireRanges(after: .recovered, at: 70) == .inTime)
        let value = try (restarts ? disk.allocator(1, salt: 2) : rolledBack).next(big)
        #expect(value / IdentityWidth.big.blockSize != lost / IdentityWidth.big.blockSize)
    }

    @Test func aNewDatabaseIgnoresTheFileOfARestoredOne() throws {
        let disk = Disk()
        _ = disk.allocator(1, lineage: 9).retireRanges(at: 70)
        let new = disk.allocator(2, isFounder: true)
        #expect(try !new.isOutdated && new.next(sequence(.big)) == 1)
    }

    @Test func aRestartAfterARestoreKeepsTheNewRange() throws {
        let (disk, big) = (Disk(), sequence(.big))
        _ = try disk.allocator(1).next(big)
        #expect(!disk.allocator(1).isOutdated)
        let restored = disk.allocator(1, lineage: 9, salt: 1)
        #expect(restored.isOutdated && !restored.retireRanges(at: 70))
        let first = try restored.next(big)
        let restarted = disk.allocator(1, lineage: 9, salt: 2)
        #expect(!restarted.isOutdated)
        #expect((first + 1...first + IdentityAllocator.reservationLimit).contains(try restarted.next(big)))
        #expect(restarted.ownRanges.map(\.isRetired) == [true, false])
        #expect(restarted.previousVersions?.retiredAt == 70)
        #expect(restarted.retireRanges(at: 90) && !restored.retireRanges(at: 70))
    }

    @Test func twoClonesDoNotRetireEachOthersClaims() throws {
        let (clones, big) = ([1, 2].map { Disk().allocator(1, lineage: $0, salt: $0) }, sequence(.big))
        for clone in clones { clone.update(published: []) }
        var values: Set<Int64> = []
        for _ in 0..<10 {
            for (clone, other) in zip(clones, clones.reversed()) {
                values.insert(try clone.next(big))
                other.update(published: clone.ownRanges)
            }
        }
        #expect(values.count == 20)
        #expect(clones.map { $0.ownRanges.count } == [2, 2])
    }

    @Test func damagedRangesAreSkipped() {
        let ranges = IdentityRange.decode("32:5 64:9:retired 32:1024 32:-1 8:1 64:99999999999999999999 x", node: .unmet)
        #expect(IdentityRange.encode(ranges) == "32:5 64:9:retired")
        let parts = "32:7:retired:4096+1024 16:3:retired:32+32:retired"
        let decoded = IdentityRange.decode(parts + " 32:7:retired:2097151+9 32:7:retired:x", node: .unmet)
        #expect(IdentityRange.encode(decoded) == parts && decoded.map(\.isRetired) == [false, true])
    }
}
