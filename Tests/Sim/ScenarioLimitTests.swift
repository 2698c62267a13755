// Goal: no number in a scenario overflows, and one beyond a limit is refused with that limit.

import PatinaProtocol
import Testing

@testable import PatinaSim

@Suite struct ScenarioLimitTests {
    @Test(
        "scenario limits: the refusal names the limit",
        arguments: [
            ("workload.0.at=node:0-9223372036854775807", "numbered from 0 to 2"), ("run.duration=1001h", "at most 1000h"),
            ("run.duration=1000.5 h", "at most 1000h"), ("link.0.latency=1ms..99999999999999999999s", "at most 1000h"),
            ("workload.0.from=warmup + 1001h", "at most 1000h"), ("node.swim.period=1001h", "up to 1000h"),
            ("workload.0.rate=100001/s", "100000/s"), ("workload.0.rate=0.001/h", "one a day"), ("link.0.loss=101%", "at most 100%"),
            ("link.0.queue=9223372036854775807B", "at most 1048576GiB"), ("run.duration=5 apples", "is not understood"),
            (String(repeating: "a.", count: 50_000) + "a=1", "at most 64 parts"),
        ])
    func refusal(setting: String, words: String) throws {
        let error = try #require(throws: ScenarioError.self) { try Scenario.parse(Sample.text, file: "s.toml", overrides: [setting]) }
        #expect(error.message.contains(words))
    }

    @Test("scenario limits: the limits themselves are accepted")
    func accepted() throws {
        let scenario = try Scenario.parse(Sample.text, file: "s.toml", overrides: ["run.duration=1000h", "workload.0.rate=100000/s"])
        #expect(scenario.workloads[0].interval == .microseconds(10))
    }

    @Test("scenario limits: a long row of negations is read", arguments: [50_000, 50_001])
    func negations(count: Int) throws {
        let condition = try Condition.parse(String(repeating: "not ", count: count) + "target.up")
        #expect(condition.text == (count % 2 == 0 ? "target.up" : "not target.up"))
    }

    @Test("scenario limits: a swarm neither draws from a range nor scales a number beyond 64 bits")
    func swarm() {
        var random = Random(seed: 1)
        #expect(SwarmRange.draw(from: "0", to: "\(Int.max)", like: .integer(1), using: &random) == nil)
        #expect(SwarmRange.draw(from: "\(Int.min)", to: "1", like: .integer(1), using: &random) == nil)
        #expect(SwarmRange.scale(.integer(.max), by: 2_000) == .integer(.max))
        #expect(SwarmRange.scale(.string("1048576GiB"), by: 1_000_000) == .string("1073741824MiB"))
    }
}
