// Goal: a condition is small, safe to show, and told only when it has changed enough.
// Method: values are written and read back, and compared with what was told before.

import Testing

@testable import PatinaCore
@testable import PatinaProtocol

@Suite struct MemberConditionTests {
    private func passed(_ condition: MemberCondition) throws -> (read: MemberCondition, bytes: Int) {
        var writer = ByteWriter()
        condition.write(to: &writer)
        var reader = ByteReader(writer.bytes)
        return (try MemberCondition(from: &reader), writer.count)
    }

    @Test("condition: many long problems of one kind are cut, and do not hide one of another")
    func bounded() throws {
        var condition = MemberCondition.sample
        #expect(try passed(condition).read == condition)
        condition.problems = Array(repeating: .init(kind: "other", text: String(repeating: "ü", count: 900)), count: 40)
        condition.problems.append(.init(kind: "disk", text: "full"))
        let (read, bytes) = try passed(condition)
        #expect(bytes <= MemberCondition.byteLimit + 2)
        #expect(read.problems.map(\.kind) == ["other", "disk", "other", "other"])
        #expect(read.problems[0].text == String(repeating: "ü", count: 158) + "...")
    }

    @Test("condition: what a peer writes cannot steer a terminal, and its figures can be reckoned with")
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
        let condition = try MemberCondition(from: &reader)
        #expect(condition.build == "a [2J    b\u{FFFD}")
        #expect(condition.missingVersions == 1 << 53 && condition.behind == .milliseconds(1 << 40))
    }

    @Test("condition: figures that waver are no change, those that drift a slight one, and what calls for somebody a grave one")
    func changes() {
        func change(_ alter: (inout MemberCondition) -> Void) -> MemberCondition.Change {
            var condition = MemberCondition.sample
            alter(&condition)
            return condition.change(since: .sample)
        }
        #expect(change { ($0.freeBytes, $0.lag99) = (990_000, .milliseconds(25)) } == .none)
        #expect(change { $0.freeBytes = 900_000 } == .slight)
        #expect(change { $0.lag99 = .milliseconds(200) } == .slight)
        #expect(change { $0.problems[0].text = "19 MiB left" } == .slight)
        #expect(change { $0.freeBytes = 500_000 } == .grave)
        #expect(change { $0.lag99 = .seconds(3) } == .grave)
        #expect(change { $0.behind = .seconds(3) } == .grave)
        #expect(change { $0.problems = [] } == .grave)
        #expect(change { $0.problems[0].text = "it cannot be written" } == .grave)
    }

    @Test("condition messages: each is read as it was written, and with changed bytes gives a value or an error")
    func messages() throws {
        let stamp = ConditionStamp(generation: 1, serial: 300)
        let words = ConditionWords(.sample, of: Member(record: Sample.record(2), incarnation: 0, state: .alive))
        let item = ConditionItem(actor: Sample.actor(2), stamp: stamp, age: .seconds(9), state: .down, goneFor: .seconds(2), words: words)
        let lags = [ArrivalLag.Origin.host(Sample.actor(3)), .region("ams")].map {
            ArrivalLag($0, median: .microseconds(800), percentile99: .milliseconds(4))
        }
        let bodies: [ConditionMessage.Body] = [
            .news([item]), .sums([1, 2, 3, 4]), .stamps(bits: 2, buckets: [3, 0], [.init(actor: item.actor, stamp: stamp)]),
            .wants([item.actor]), .repairs([item, item]), .lagQuestion, .lags(lags),
        ]
        var mutator = Mutator(seed: 1)
        var refused = 0
        for body in bodies {
            let message = ConditionMessage(from: Sample.actor(1), at: Sample.address(1), body)
            let bytes = Array(message.bytes(cluster: 7).dropFirst(Envelope.overhead))
            #expect(try ConditionMessage(from: ByteReader(bytes)) == message)
            for _ in 0..<300 where (try? ConditionMessage(from: ByteReader(mutator.mutate(bytes)))) == nil { refused += 1 }
        }
        #expect(refused > 0)
    }
}

extension MemberCondition {
    static let sample: MemberCondition = {
        var condition = MemberCondition()
        (condition.build, condition.lag99, condition.freeBytes) = ("0.1.0", .milliseconds(20), 1_000_000)
        condition.problems = [Problem(kind: "disk", text: "1 MiB left", since: 5)]
        return condition
    }()
}
