import Testing

@testable import PatinaCore
@testable import PatinaProtocol

/// Where two processes that run on clones of one database diverged.
@Suite struct ProcessRunTests {
    typealias Home = MemberLife.Home

    private static let original = Home(name: 1, floor: 0)
    private static let early = Home(name: 2, floor: 4_096)
    private static let late = Home(name: 3, floor: 8_192)

    private func life(floor: UInt64 = 90_000, _ homes: Home...) -> MemberLife {
        MemberLife(startedAt: 1, floor: floor, homeFloor: homes.last?.floor ?? 0, homes: homes)
    }

    @Test("process runs: a clone and its original diverged where the clone began, as seen from either")
    func copy() {
        let (left, right) = (life(Self.original), life(Self.original, Self.early))
        #expect(left.floorSinceCopy(right) == 4_096)
        #expect(right.floorSinceCopy(left) == 4_096)
    }

    @Test("process runs: two clones diverged where the earlier one began; a clone of a clone and the original where the first did")
    func relatives() {
        #expect(life(Self.original, Self.late).floorSinceCopy(life(Self.original, Self.early)) == 4_096)
        #expect(life(Self.original).floorSinceCopy(life(Self.original, Self.early, Self.late)) == 4_096)
        #expect(life(Self.original, Self.early).floorSinceCopy(life(Self.original, Self.early, Self.late)) == 8_192)
    }

    @Test("process runs: if the clone went unnoticed, the processes diverged where the first of them began")
    func unnoticed() {
        #expect(life(floor: 5, Self.original).floorSinceCopy(life(floor: 7, Self.original)) == 5)
    }

    @Test("process runs: an earlier build reports only one location")
    func earlierBuild() {
        let old = MemberLife(startedAt: 1, floor: 10_000, homeFloor: 4_096)
        #expect(life(Self.original).floorSinceCopy(old) == 4_096)
        #expect(old.floorSinceCopy(life(Self.original, Self.early)) == 10_000)
    }

    @Test("process runs: homes travel, the last four of them")
    func attributes() {
        let homes = (1...6 as ClosedRange<UInt64>).map { Home(name: $0 << 20, floor: $0 * 1_000) }
        let life = MemberLife(startedAt: 3, floor: 7_000, homeFloor: 6_000, homes: homes)
        let read = MemberAttributes(host: "a").with(life).life
        #expect(read == MemberLife(startedAt: 3, floor: 7_000, homeFloor: 6_000, homes: homes.suffix(4)))
    }
}
