// Goal: a cluster converges on one dictionary, no node keeps using one that the reader lacks, and their number is bounded.
// Method: the compression of several nodes with the real zstd, joined by arrays; the tests run the trainings and say what time it is.

import PatinaProtocol
import Testing

@testable import PatinaRuntime

@Suite struct DictionaryTests {
    private let rows = TestDictionaries.trained.later

    private func word(_ kind: DictionaryMessage.Kind, of end: CompressionEnd, _ bytes: [UInt8], epoch: UInt64) throws -> [UInt8] {
        let name = DictionaryName(fingerprint: try #require(CompressionDictionary(bytes)).fingerprint, epoch: epoch)
        let word = DictionaryMessage(kind: kind, sender: end.record.actor, name: name, content: kind == .content ? bytes[...] : [])
        return end.compression.format.envelope(CompressedFormat.Kind.word.rawValue) + word.bytes
    }

    /// The number of the dictionary that a message was compressed with.
    private func number(in message: [UInt8]) -> [UInt8]? {
        message[3] == CompressedFormat.Kind.block.rawValue ? Array(message[4..<8]) : nil
    }

    @Test("dictionaries: of nodes that see the same rows one trains, and all write with what it has made")
    func oneTrains() throws {
        let ends = (1...4).map { CompressionEnd($0) }
        CompressionEnd.introduce(ends)
        var (trainers, last) = ([] as [Int], [] as [[UInt8]?])
        for (count, row) in rows.enumerated() {
            let now = Instant.zero + .milliseconds(100) * count
            last = ends.indices.map { number(in: ends[$0].send(row, to: ends[($0 + 1) % ends.count], now: now)) }
            CompressionEnd.exchange(ends, now: now)
            for (place, end) in ends.enumerated() {
                while let training = end.trainings.popLast() {
                    trainers.append(place)
                    end.compression.trained(training.run(), now: now)
                }
            }
        }
        #expect(trainers == [0])
        #expect(last[0] != nil && last.allSatisfy { $0 == last[0] })
        for end in ends { #expect(end.messages == rows && end.compression.counters.dictionaries == 1) }
    }

    @Test("dictionaries: a message for many peers is one sample, and rows that end alike are one each")
    func samples() {
        let ends = (1...3).map { CompressionEnd($0) }
        CompressionEnd.introduce(ends)
        let messages = rows.map { $0 + rows[0] }
        for message in messages {
            ends[0].compression.send(message, to: ends[1].record.address, now: .zero)
            ends[0].send(message, to: ends[2])
        }
        let bodies = messages.prefix(CompressionLimits.firstSamples).map { Array($0.dropFirst(Envelope.overhead)) }
        #expect(ends[0].trainings.map(\.samples) == [bodies])
        #expect(ends[0].trainings.map(\.actors) == [ends.map(\.record.actor)])
    }

    @Test("dictionaries: two that were trained at once become one, also across a node that does not compress", arguments: [0, 1])
    func twoBecomeOne(order: Int) {
        let (writers, between) = ([CompressionEnd(1), CompressionEnd(2)], CompressionEnd(3, isEnabled: false))
        CompressionEnd.introduce(writers + [between])
        // Which fingerprint is the greater depends on the version of zstd, so both orders are tried.
        for (place, writer) in writers.enumerated() {
            writer.compression.trained(TestDictionaries.variant(UInt8(place ^ order)), now: .zero)
        }
        var last: [[UInt8]?] = []
        for (count, row) in rows.prefix(4).enumerated() {
            last = writers.map { number(in: $0.send(row, to: between, now: .zero + .seconds(2 * count))) }
            CompressionEnd.exchange(writers + [between], now: .zero + .seconds(2 * count))
        }
        #expect(last[0] != nil && last[0] == last[1])
        #expect(between.messages.count == 8)
    }

    @Test("dictionaries: a reader that has lost its own says so and is sent it again; nothing is lost once its restart is known")
    func restart() {
        let writer = CompressionEnd(1, files: DictionaryFiles(chosen: TestDictionaries.trained.bytes))
        for (generation, isKnown, lost) in [(1, true, 0), (2, false, 1), (3, true, 0)] {
            let reader = CompressionEnd(2, generation: UInt64(generation), isEnabled: false)
            if isKnown { writer.meet(reader.record) }
            var last: [UInt8] = []
            for row in rows.prefix(4) {
                last = writer.send(row, to: reader)
                CompressionEnd.exchange([writer, reader])
            }
            #expect(reader.messages == Array(rows[lost..<4]) && reader.compression.counters.unread == UInt64(lost))
            #expect(number(in: last) != nil && reader.refusals.isEmpty)
        }
    }

    @Test("dictionaries: offers without an answer get rarer, and of many that offer the same one is asked")
    func offers() throws {
        let (writer, reader) = (CompressionEnd(1, files: DictionaryFiles(chosen: TestDictionaries.trained.bytes)), CompressionEnd(2))
        writer.meet(reader.record)
        for second in 0..<20 { #expect(number(in: writer.send(rows[0], to: reader, now: .zero + .seconds(second))) == nil) }
        let offers = writer.sent.map(\.message).filter { $0[3] == CompressedFormat.Kind.word.rawValue }
        #expect(offers.count == 5)
        for offer in offers { reader.receive(offer, from: writer) }
        #expect(reader.sent.count == 1)
        reader.receive(offers[0], from: writer, now: .zero + CompressionLimits.dictionaryTimeout)
        #expect(reader.sent.count == 2)
    }

    @Test("dictionaries: those of operators are one for each peer and bounded in all, and push out none that is in use")
    func bounds() throws {
        let reader = CompressionEnd(99, isEnabled: false)
        func isTaken(_ variant: Int, of peer: Int, epoch: UInt64 = 0, after time: Duration = .zero) throws -> Bool {
            let end = CompressionEnd(peer)
            reader.sent = []
            reader.receive(
                try word(.content, of: end, TestDictionaries.variant(UInt8(variant)), epoch: epoch), from: end, now: .zero + time)
            return !reader.sent.isEmpty
        }
        #expect(try isTaken(0, of: 0) && !isTaken(1, of: 0))
        #expect(try (1..<12).count { try isTaken($0, of: $0) } == CompressionLimits.learnedDictionaries - 1)
        #expect(try isTaken(20, of: 20, epoch: 2) && !isTaken(21, of: 21, epoch: 1))
        #expect(try isTaken(11, of: 11, after: CompressionLimits.idleDictionary))
        #expect(reader.compression.counters.dictionaries == UInt64(CompressionLimits.learnedDictionaries))
    }

    @Test("dictionaries: bytes that are not those of the name are refused")
    func wrongBytes() throws {
        let (writer, reader) = (CompressionEnd(1), CompressionEnd(2))
        reader.receive(try word(.content, of: writer, TestDictionaries.variant(0), epoch: 1).dropLast() + [1], from: writer)
        #expect(reader.refusals.count == 1 && reader.sent.isEmpty && reader.compression.counters.dictionaries == 0)
    }

    @Test("dictionaries: a training gives nothing unless it is better than what there is")
    func rivals() {
        var other = DiscoveryRows(hosts: 10, hasRandomIDs: true)
        let samples = (0..<128).map { _ in other.message() }
        let better = DictionaryTraining(samples: samples, incumbent: TestDictionaries.trained.bytes, level: 3).run()
        #expect(better != nil)
        #expect(DictionaryTraining(samples: samples, incumbent: better, level: 3).run() == nil)
        #expect(DictionaryTraining(samples: [[1, 2, 3]], incumbent: nil, level: 3).run() == nil)
    }

    @Test("dictionaries: with the actors of the members single rows take a quarter of their bytes (1,000 hosts)", arguments: [false, true])
    func manyWriters(hasRandomIDs: Bool) throws {
        var source = DiscoveryRows(hosts: 1_000, hasRandomIDs: hasRandomIDs)
        let samples = (0..<CompressionLimits.samples).map { _ in Array(source.message().dropFirst(Envelope.overhead)) }
        let trained = try #require(DictionaryTraining(samples: samples, actors: source.actors, incumbent: nil, level: 5).run())
        let (writer, reader) = (CompressionEnd(1), CompressionEnd(2, isEnabled: false))
        writer.meet(reader.record)
        writer.compression.trained(trained, now: .zero)
        writer.send(rows[0], to: reader)
        CompressionEnd.exchange([writer, reader])
        let messages = (0..<500).map { _ in source.message() }
        let sent = messages.reduce(0) { $0 + writer.send($1, to: reader).count }
        CompressionEnd.exchange([writer, reader])
        #expect(reader.messages == [rows[0]] + messages)
        #expect(messages.reduce(0) { $0 + $1.count } >= 4 * sent)
    }

    @Test("dictionaries: actors are left out where few write, and are bounded where all do")
    func actors() throws {
        var random = Random(seed: 1)
        let idle = (0..<3 * CompressionLimits.trainedActors).map { _ in ActorID.random(using: &random) }
        func size(hosts: Int) throws -> Int {
            var source = DiscoveryRows(hosts: hosts)
            let samples = (0..<CompressionLimits.firstSamples).map { _ in source.message() }
            return try #require(DictionaryTraining(samples: samples, actors: source.actors + idle, incumbent: nil, level: 3).run()).count
        }
        #expect(try size(hosts: 3) < 16 << 10)
        let rest = try size(hosts: 1_000) - 16 * CompressionLimits.trainedActors
        #expect(rest > 0 && rest < 16 << 10)
    }

    @Test("dictionaries: files are read from the directory; a problem with the chosen one is reported")
    func files() throws {
        let directory = try TemporaryDirectory()
        for (name, bytes) in [("a", TestDictionaries.variant(0)), ("b", TestDictionaries.variant(1)), ("notes", rows[0])] {
            try writeFile(directory.file(name), bytes)
        }
        var (settings, warnings) = (CompressionSettings(), [] as [String])
        (settings.directory, settings.file) = (directory.path, "b")
        let files = DictionaryFiles(settings) { warnings.append($0) }
        #expect(files.chosen == TestDictionaries.variant(1) && files.others == [TestDictionaries.variant(0)] && warnings.isEmpty)
        for (path, name) in [(directory.path, "notes"), (nil, "b")] {
            (settings.directory, settings.file) = (path, name)
            #expect(DictionaryFiles(settings) { warnings.append($0) }.chosen == nil)
        }
        #expect(warnings.count == 2)
    }
}
