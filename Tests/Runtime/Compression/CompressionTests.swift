// Goal: messages arrive unchanged, in far fewer bytes, and no peer is sent what it cannot read; bad bytes affect only their own message.
// Method: the compression of several nodes with the real zstd, joined by arrays, on rows of the tables of services.

import PatinaProtocol
import Testing

@testable import PatinaRuntime

@Suite struct CompressionTests {
    private let rows = TestDictionaries.trained.later
    private let chosen = DictionaryFiles(chosen: TestDictionaries.trained.bytes)
    private let syncEnvelope = Envelope(cluster: 0, kind: .sync).writer().bytes
    private let session = SessionID(.node, 0)

    private func broadcast(_ body: [UInt8]) -> [UInt8] { Envelope(cluster: 0, kind: .broadcast).wrap(body) }

    private func noise(_ count: Int) -> [UInt8] {
        var random = Random(seed: 1)
        return (0..<count).map { _ in UInt8(truncatingIfNeeded: random.next()) }
    }

    @Test("compression: single rows take a quarter of their bytes, also towards a node that does not compress (30 hosts)")
    func singleRows() throws {
        let (writer, reader) = (CompressionEnd(1), CompressionEnd(2, isEnabled: false))
        CompressionEnd.introduce([writer, reader])
        writer.compression.trained(TestDictionaries.trained.bytes, now: .zero)
        writer.send(rows[0], to: reader)
        CompressionEnd.exchange([writer, reader])
        let before = writer.compression.counters
        for row in rows.dropFirst() { writer.send(row, to: reader) }
        let (raw, sent) = (rows.dropFirst().reduce(0) { $0 + $1.count }, writer.sent.reduce(0) { $0 + $1.message.count })
        CompressionEnd.exchange([writer, reader])
        #expect(reader.messages == rows)
        #expect(raw >= 4 * sent)
        let after = writer.compression.counters
        #expect(after.rawBytes - before.rawBytes == UInt64(raw) && after.sentBytes - before.sentBytes == UInt64(sent))
        #expect(reader.send(rows[0], to: writer) == rows[0])
    }

    @Test("compression: an answer of sync takes a quarter of its bytes, however it is cut on its way", arguments: [1, 1_200, 1 << 20])
    func answers(cut: Int) {
        let (server, client) = (CompressionEnd(1), CompressionEnd(2, isEnabled: false))
        server.meet(client.record)
        var source = DiscoveryRows(hosts: 30)
        let writes = [syncEnvelope + [1, 2], source.answer(rows: cut == 1 ? 100 : 600), [3, 8, 0, 0]]
        server.compression.opened(session, with: client.record.address)
        client.compression.opened(session, with: server.record.address)
        let sent = writes.flatMap { server.compression.encode($0, in: session) }
        for start in stride(from: 0, to: sent.count, by: cut) {
            client.compression.arrived(.sessionReceived(session, bytes: Array(sent[start...].prefix(cut))), now: .zero)
        }
        #expect(client.sessionBytes == writes.flatMap(\.self))
        #expect(client.sessionBytes.count >= 4 * sent.count)
        client.compression.arrived(.sessionFinished(session), now: .zero)
        server.compression.finished(session)
        #expect(client.compression.sessions.incoming.isEmpty && server.compression.sessions.outgoing.isEmpty)
    }

    @Test("compression: a caller from an unknown address is answered as it has spoken", arguments: [false, true])
    func unknownCaller(compresses: Bool) {
        let (server, client) = (CompressionEnd(1), CompressionEnd(2, isEnabled: compresses))
        client.meet(server.record)
        client.compression.opened(session, with: server.record.address)
        server.compression.arrived(.sessionOpened(session, from: client.record.address), now: .zero)
        let words = syncEnvelope + rows[0] + rows[0]
        for byte in client.compression.encode(words, in: session) {
            server.compression.arrived(.sessionReceived(session, bytes: [byte]), now: .zero)
        }
        #expect(server.sessionBytes == words)
        #expect((server.compression.encode(words, in: session) != words) == compresses)
    }

    @Test("compression: nothing is compressed for an older release, even one that has replaced a newer one")
    func formerBuilds() {
        let (writer, peer) = (CompressionEnd(1, files: chosen), CompressionEnd(2))
        let long = broadcast(rows.prefix(10).flatMap(\.self))
        func isPlain() -> Bool {
            writer.sent = []
            writer.compression.opened(session, with: peer.record.address)
            let isSessionPlain = writer.compression.encode(syncEnvelope + long, in: session) == syncEnvelope + long
            let isMessagePlain = writer.send(long, to: peer) == long && writer.sent.count == 1
            #expect(isSessionPlain == isMessagePlain)
            return isMessagePlain
        }
        #expect(isPlain())
        writer.meet(peer.record)
        #expect(!isPlain())
        writer.meet(CompressionEnd(2, generation: 2).record, reads: false)
        #expect(isPlain())
        writer.meet(CompressionEnd(2, generation: 3).record)
        #expect(!isPlain())
        // With a new database, before the previous member is known to be down.
        let successor = MemberRecord(actor: ActorID(high: 2, low: 2), address: peer.record.address, generation: 1)
        writer.meet(successor, reads: false)
        #expect(isPlain())
        writer.meet(successor, reads: false, state: .down)
        #expect(!isPlain())
        writer.compression.show(MemberChanges(forgotten: [peer.record.actor]))
        #expect(isPlain())
    }

    @Test("compression: digits are packed only for peers that can unpack them, also within one event", arguments: [false, true])
    func packing(hasDictionary: Bool) {
        let writer = CompressionEnd(1, files: hasDictionary ? chosen : DictionaryFiles())
        let readers = [CompressionEnd(2), CompressionEnd(3)]
        for reader in readers {
            writer.meet(reader.record, unpacks: reader === readers[0])
            writer.send(rows[0], to: reader)
        }
        CompressionEnd.exchange([writer] + readers)
        var source = DiscoveryRows(hosts: 30, hasRandomIDs: true)
        let body = source.answer(rows: 20)
        for reader in readers { writer.compression.send(broadcast(body), to: reader.record.address, now: .zero) }
        func isPacked(_ bytes: [UInt8]) -> Bool { bytes[3] == 20 || bytes[3] == 16 && bytes[6] >= 0x80 }
        #expect(writer.sent.map { isPacked($0.message) } == [true, false])
        CompressionEnd.exchange([writer] + readers)
        for reader in readers {
            writer.compression.opened(session, with: reader.record.address)
            reader.compression.opened(session, with: writer.record.address)
            let sent = writer.compression.encode(syncEnvelope + body, in: session)
            #expect(isPacked(sent) == (reader === readers[0]))
            reader.compression.arrived(.sessionReceived(session, bytes: sent), now: .zero)
            #expect(reader.messages.last == broadcast(body) && reader.sessionBytes == syncEnvelope + body)
        }
    }

    @Test("compression: what membership says, and what does not get shorter, goes as it is", arguments: [false, true])
    func asItIs(hasDictionary: Bool) {
        let (writer, reader) = (CompressionEnd(1, files: hasDictionary ? chosen : DictionaryFiles()), CompressionEnd(2))
        CompressionEnd.introduce([writer, reader])
        writer.send(rows[0], to: reader)
        CompressionEnd.exchange([writer, reader])
        for message in [Envelope(cluster: 0, kind: .membership).wrap([UInt8](repeating: 0, count: 999)), broadcast(noise(999))] {
            #expect(writer.send(message, to: reader) == message)
        }
    }

    @Test("compression: a message for many is compressed once, and twice where each has a head of its own", arguments: [false, true])
    func once(hasDictionary: Bool) {
        let writer = CompressionEnd(1, files: hasDictionary ? chosen : DictionaryFiles())
        let readers = (2...9).map { CompressionEnd($0, isEnabled: false) }
        CompressionEnd.introduce([writer] + readers)
        for reader in readers { writer.send(rows[0], to: reader) }
        CompressionEnd.exchange([writer] + readers)
        let (before, chunks) = (writer.compression.messages.runs, rows.prefix(20).flatMap(\.self))
        func messages(_ place: Int) -> [[UInt8]] { [rows[1], rows[2], broadcast(noise(40 + place) + chunks)] }
        for (place, reader) in readers.enumerated() {
            for message in messages(place) { writer.compression.send(message, to: reader.record.address, now: .zero) }
        }
        #expect(writer.compression.messages.runs - before == 4)
        #expect(writer.sent.allSatisfy { $0.message.count < chunks.count / 2 })
        CompressionEnd.exchange([writer] + readers)
        for (place, reader) in readers.enumerated() { #expect(reader.messages == [rows[0]] + messages(place)) }
    }

    @Test("compression: a message that stands for more than the limit is refused", arguments: [5_000, 400_000])
    func limit(bytes: Int) {
        let (writer, reader) = (CompressionEnd(1, files: chosen), CompressionEnd(2, files: chosen, messageBytes: bytes))
        CompressionEnd.introduce([writer, reader])
        let fitting = broadcast([UInt8](repeating: 7, count: bytes - Envelope.overhead))
        for message in [rows[0], fitting + [7], fitting] {
            #expect(writer.send(message, to: reader).count < 400)
            CompressionEnd.exchange([writer, reader])
        }
        #expect(reader.messages == [rows[0], fitting])
        #expect(reader.refusals.map(\.reason) == ["a compressed message: more than \(bytes) bytes"])
    }

    @Test("compression: messages that are cut or changed cost themselves only")
    func damagedMessages() {
        let (writer, reader) = (CompressionEnd(1, files: chosen), CompressionEnd(2, isEnabled: false, files: chosen))
        writer.meet(reader.record)
        var good = [writer.send(broadcast(rows[0] + rows[0]), to: reader), writer.sent[0].message]
        CompressionEnd.exchange([writer, reader])
        good.append(writer.send(rows[1], to: reader))
        good.append(writer.compression.format.put([1, 2, 3], before: good[2]))
        #expect(good.map { $0[3] } == [16, 18, 17, 19])
        for message in good {
            for place in Envelope.overhead..<message.count {
                reader.receive(Array(message[..<place]), from: writer)
                reader.receive(message[..<place] + [~message[place]] + message[(place + 1)...], from: writer)
            }
        }
        #expect(reader.refusals.count > 200 && reader.refusals.allSatisfy { $0.session == nil })
        reader.receive(good[2], from: writer)
        #expect(reader.messages.last == rows[1])
    }

    @Test(
        "compression: a session with a piece that is none is reset", arguments: [[0, 0, 0], [0xFF, 0xFF, 0xFF], [5, 0, 0, 0xFF, 0xFF]])
    func damagedSession(piece: [UInt8]) {
        let end = CompressionEnd(1, isEnabled: false)
        end.compression.opened(session, with: end.record.address)
        end.compression.arrived(.sessionReceived(session, bytes: [1, 0, 0, 16, 2, 0, 0, 9] + piece), now: .zero)
        #expect(end.sessionBytes == syncEnvelope + [9])
        #expect(end.delivered.last == .sessionLost(session) && end.refusals.map(\.session) == [session])
        #expect(end.compression.sessions.incoming.isEmpty && end.compression.counters.unread == 1)
    }

    @Test("compression: a stream comes back as it was, in bounded pieces; one that is cut, changed or too long does not")
    func streams() throws {
        let content = [UInt8](repeating: 1, count: 600_000) + noise(1_000)
        let compressor = StreamCompressor()
        let stream = compressor.compress(Array(content[..<9])) + compressor.compress(Array(content[9...])) + compressor.finish()
        #expect(stream.starts(with: StreamDecompressor.magic) && stream.count < 2_000)
        func read(_ bytes: [UInt8]) throws -> (content: [UInt8], isWhole: Bool) {
            let decompressor = StreamDecompressor()
            var result: [UInt8] = []
            for part in [bytes.prefix(5), bytes.dropFirst(5)] {
                try decompressor.decompress(Array(part)) { piece in
                    #expect(piece.count <= 128 << 10)
                    result += piece
                }
            }
            return (result, decompressor.isWhole)
        }
        #expect(try read(stream) == (content, true))
        #expect(try !read(stream.dropLast()).isWhole)
        #expect(throws: MalformedInput.self) { try read(stream + [UInt8](repeating: 0, count: 8)) }
        let skippable: [UInt8] = [0x5F, 0x2A, 0x4D, 0x18, 2, 0, 0, 0, 7, 7]
        #expect(StreamDecompressor.recognizes(skippable) && !StreamDecompressor.recognizes([0x60] + skippable.dropFirst()))
        #expect(try read(skippable + stream + skippable + stream + skippable) == (content + content, true))
        #expect(try !read(stream + skippable.dropLast()).isWhole)
        #expect(throws: MalformedInput.self) { try read(stream.dropLast(9) + [~stream[stream.count - 9]] + stream.suffix(8)) }
        // The same frame, which says that its window has 16 MiB.
        #expect(throws: StreamDecompressor.OverLimit.self) { try read(stream[..<5] + [14 << 3] + stream[6...]) }
    }
}
