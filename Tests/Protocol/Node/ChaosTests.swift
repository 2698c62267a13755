import Testing

@testable import PatinaCore
@testable import PatinaProtocol

@Suite struct ChaosTests {
    private func fires(_ configuration: ChaosConfiguration, at point: ChaosPoint, _ count: Int = 10_000) -> [Int] {
        var chaos = Chaos(configuration, random: Random(seed: 7))
        return (0..<count).filter { _ in chaos.point(point) }
    }

    @Test("chaos: nothing is on by itself, and a point that is off never strikes")
    func off() {
        #expect(!NodeConfiguration.quiet.chaos.isOn)
        #expect(fires(ChaosConfiguration(), at: .answerCut).isEmpty)
        #expect(fires(ChaosConfiguration(points: [.answerCut], fire: 1_000_000), at: .roundSkipped).isEmpty)
        #expect(fires(ChaosConfiguration(points: [.answerCut], fire: 0), at: .answerCut).isEmpty)
    }

    @Test("chaos: a point that is to strike often does so every second time, and no other does")
    func often() {
        let configuration = ChaosConfiguration(points: [.answerCut, .roundSkipped], fire: 10_000, often: [.answerCut, .stateSplit])
        #expect((4_800...5_200).contains(fires(configuration, at: .answerCut).count))
        #expect((50...150).contains(fires(configuration, at: .roundSkipped).count))
        #expect(fires(configuration, at: .stateSplit).isEmpty)
    }

    @Test("chaos: a point strikes as often as it should, whatever other points are on")
    func streams() {
        let alone = fires(ChaosConfiguration(points: [.answerCut], fire: 100_000), at: .answerCut)
        #expect((850...1_150).contains(alone.count))
        var among = Chaos(ChaosConfiguration(points: ChaosPoint.allCases, fire: 100_000), random: Random(seed: 7))
        let together = (0..<10_000).filter { _ in
            _ = among.point(.probeSkipped)
            return among.point(.answerCut)
        }
        #expect(together == alone)
        #expect(among.takeFired().count { $0 == .answerCut } == alone.count && among.takeFired().isEmpty)
    }
}

extension NodeConfiguration {
    fileprivate static var quiet: NodeConfiguration {
        NodeConfiguration(actor: Sample.actor(1), address: Sample.address(1), generation: 1, seed: 1)
    }
}
