// Goal: a health report is small, safe to display, and published only when it has changed enough.
// Method: values are written and read back, and compared with what was published before.

import Testing

@testable import PatinaCore
@testable import PatinaProtocol

@Suite struct NodeHealthTests {
    private func passed(_ health: NodeHealth) throws -> (read: NodeHealth, bytes: Int) {
        var writer = ByteWriter()
        health.write(to: &writer)
        var reader = ByteReader(writer.bytes)
        return (try NodeHealth(from: &reader), writer.count)
    }

    @Test("health report: many long problems of one kind are cut, and do not hide one of another")
    func bounded() throws {
        var health = NodeHealth.sample
        #expect(try passed(health).read == health)
        health.problems = Array(repeating: .init(kind: "other", text: String(repeating: "ü", count: 900)), count: 40)
        health.problems.append(.init(kind: "disk", text: "full"))
        let (read, bytes) = try passed(health)
        #expect(bytes <= NodeHealth.byteLimit + 2)
        #expect(read.problems.map(\.kind) == ["other", "disk", "other", "other"])
        #expect(read.problems[0].text == String(repeating: "ü", count: 158) + "...")
    }

    @Test("health report: a peer's text cannot control a terminal, and its numbers are safe for arithmetic")
    func hostile() throws {
        var writer = ByteWriter()
        writer.writeRecord { fields in
            fields.writeBytes(Array("a\u{1B}[2J\r\n\u{9B}\u{202E}b".utf8) + [0xFF])
            fields.write(UInt8(1))
            for _ in 0..<4 { fields.writeVarint(.max) }
            fields.writeVarint(0)
            fields.writeString("a field of a later build")
        }
        var reader = ByteReader(writer.bytes)
        let health = try NodeHealth(from: &reader)
        #expect(health.build == "a [2J    b\u{FFFD}")
        #expect(health.missingVersions == 1 << 53 && health.behind == .milliseconds(1 << 40))
    }

    @Test("health report: jitter is no change, drift is a slight one, and what needs an operator is a grave one")
    func changes() {
        func change(_ alter: (inout NodeHealth) -> Void) -> NodeHealth.Change {
            var health = NodeHealth.sample
            alter(&health)
            return health.change(since: .sample)
        }
        #expect(change { ($0.freeBytes, $0.lag99) = (990_000, .milliseconds(25)) } == .none)
        #expect(change { $0.freeBytes = 900_000 } == .minor)
        #expect(change { $0.lag99 = .milliseconds(200) } == .minor)
        #expect(change { $0.problems[0].text = "19 MiB left" } == .minor)
        #expect(change { $0.freeBytes = 500_000 } == .serious)
        #expect(change { $0.lag99 = .seconds(3) } == .serious)
        #expect(change { $0.behind = .seconds(3) } == .serious)
        #expect(change { $0.problems = [] } == .serious)
        #expect(change { $0.problems[0].text = "it cannot be written" } == .serious)
    }

    @Test("condition messages: each is read as it was written, and with changed bytes gives a value or an error")
    func messages() throws {
        let stamp = HealthStamp(generation: 1, serial: 300)
        let words = EncodedHealthReport(.sample, of: Member(record: Sample.record(2), incarnation: 0, state: .alive))
        let item = HealthUpdate(actor: Sample.actor(2), stamp: stamp, age: .seconds(9), state: .down, goneFor: .seconds(2), report: words)
        let lags = [ArrivalLag.Origin.host(Sample.actor(3)), .region("ams")].map {
            ArrivalLag($0, median: .microseconds(800), percentile99: .milliseconds(4))
        }
        let bodies: [HealthMessage.Body] = [
            .updates([item]), .sums([1, 2, 3, 4]), .stamps(bits: 2, buckets: [3, 0], [.init(actor: item.actor, stamp: stamp)]),
            .wants([item.actor]), .repairs([item, item]), .lagQuestion, .lags(lags),
        ]
        var mutator = Mutator(seed: 1)
        var refused = 0
        for body in bodies {
            let message = HealthMessage(from: Sample.actor(1), at: Sample.address(1), body)
            let bytes = Array(message.bytes(cluster: 7).dropFirst(Envelope.overhead))
            #expect(try HealthMessage(from: ByteReader(bytes)) == message)
            for _ in 0..<300 where (try? HealthMessage(from: ByteReader(mutator.mutate(bytes)))) == nil { refused += 1 }
        }
        #expect(refused > 0)
    }
}

extension NodeHealth {
    static let sample: NodeHealth = {
        var health = NodeHealth()
        (health.build, health.lag99, health.freeBytes) = ("0.1.0", .milliseconds(20), 1_000_000)
        health.problems = [Problem(kind: "disk", text: "1 MiB left", since: 5)]
        return health
    }()
}
