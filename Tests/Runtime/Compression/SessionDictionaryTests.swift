// Goal: a short answer of sync is as small as a long one where both ends have one dictionary, and is read whatever they have.
// Method: the compression of a client and a server with the real zstd, joined by arrays.

import PatinaProtocol
import Testing

@testable import PatinaRuntime

@Suite struct SessionDictionaryTests {
    /// A session in which the client has greeted and the server has answered that.
    private struct Talk {
        let client: CompressionEnd
        let server: CompressionEnd
        private(set) var greeting: [UInt8] = []

        init(client: [UInt8]?, server: [UInt8]?, serverReadsMentions: Bool = true, serverKnowsClient: Bool = true) {
            self.client = CompressionEnd(1, files: DictionaryFiles(chosen: client))
            self.server = CompressionEnd(2, files: DictionaryFiles(chosen: server))
            self.client.meet(self.server.record, readsMentions: serverReadsMentions)
            if serverKnowsClient { self.server.meet(self.client.record) }
            self.client.compression.opened(SessionID(.node, 0), with: self.server.record.address)
            self.server.compression.opened(SessionID(.peer, 0), with: self.client.record.address)
            let envelope = Envelope(cluster: 0, kind: .sync).writer().bytes
            greeting = ask(envelope + [1])
            answer(envelope + [2])
        }

        /// What travels for these bytes of the client.
        @discardableResult
        func ask(_ bytes: [UInt8]) -> [UInt8] { carry(bytes, from: client, as: .node, to: server, as: .peer) }

        @discardableResult
        func answer(_ bytes: [UInt8]) -> [UInt8] { carry(bytes, from: server, as: .peer, to: client, as: .node) }

        private func carry(
            _ bytes: [UInt8], from writer: CompressionEnd, as here: SessionID.Initiator, to reader: CompressionEnd,
            as there: SessionID.Initiator
        ) -> [UInt8] {
            let sent = writer.compression.encode(bytes, in: SessionID(here, 0))
            reader.delivered = []
            for byte in sent { reader.compression.arrived(.sessionReceived(SessionID(there, 0), bytes: [byte]), now: .zero) }
            #expect(reader.sessionBytes == bytes && reader.refusals.isEmpty)
            return sent
        }
    }

    private static let (one, another) = (TestDictionaries.variant(1), TestDictionaries.variant(2))
    /// Three rows that no dictionary was trained on.
    private let rows = TestDictionaries.trained.later.prefix(3).flatMap { $0.dropFirst(Envelope.overhead) }

    @Test("sessions: three rows take a quarter of their bytes where both ends have one dictionary")
    func shared() {
        let talk = Talk(client: Self.one, server: Self.one)
        talk.ask([3])
        #expect(4 * talk.answer(rows).count <= rows.count)
    }

    @Test("sessions: a client at another address gets packed digits once it has mentioned a dictionary", arguments: [one, nil])
    func calledFromElsewhere(server: [UInt8]?) {
        let talk = Talk(client: Self.one, server: server, serverKnowsClient: false)
        var source = DiscoveryRows(hosts: 30, hasRandomIDs: true)
        let rows = source.answer(rows: 20)
        func isPacked(_ piece: [UInt8]) -> Bool { piece[2] & 0x80 != 0 }
        #expect(!isPacked(talk.answer(rows)))
        talk.ask([3])
        #expect(isPacked(talk.answer(rows)))
    }

    @Test(
        "sessions: with another dictionary, or none, at either end the rows come without one",
        arguments: [(one, another), (one, nil), (nil, one)] as [([UInt8]?, [UInt8]?)])
    func unshared(client: [UInt8]?, server: [UInt8]?) {
        let talk = Talk(client: client, server: server)
        talk.ask([3])
        #expect(2 * talk.answer(rows).count > rows.count)
    }

    @Test("sessions: a dictionary is mentioned once, not in the greeting, and not to a build that cannot read that")
    func mentions() {
        let (talk, former) = (
            Talk(client: Self.one, server: Self.one), Talk(client: Self.one, server: Self.one, serverReadsMentions: false)
        )
        #expect(talk.greeting == former.greeting)
        #expect([talk.ask([3]).count, talk.ask([3]).count, former.ask([3]).count] == [23, 4, 4])
    }

    @Test("sessions: a client reads with the dictionary that it has mentioned after it has been given another")
    func replacedAtTheClient() {
        let talk = Talk(client: Self.one, server: Self.one)
        talk.ask([3])
        talk.client.compression.replace(DictionaryFiles(chosen: Self.another))
        talk.ask([3])
        #expect(4 * talk.answer(rows).count <= rows.count)
    }

    @Test("sessions: a server that has been given another dictionary goes on without")
    func replacedAtTheServer() {
        let talk = Talk(client: Self.one, server: Self.one)
        talk.ask([3])
        talk.server.compression.replace(DictionaryFiles(chosen: Self.another))
        #expect(2 * talk.answer(rows).count > rows.count)
    }

    @Test("sessions: a piece for a dictionary that was not mentioned resets the session, and a mention invalidates a message")
    func unasked() throws {
        let talk = Talk(client: Self.one, server: Self.one)
        let (format, dictionary) = (talk.server.compression.format, try #require(talk.server.compression.ownDictionary))
        var (piece, message) = ([UInt8](), format.envelope(CompressedFormat.Kind.pieces.rawValue))
        format.writePieces(of: rows[...], with: dictionary, packing: true, to: &piece)
        format.writeMention(of: dictionary, to: &message)
        talk.client.compression.arrived(.sessionReceived(SessionID(.node, 0), bytes: piece), now: .zero)
        talk.client.receive(message, from: talk.server)
        #expect(
            talk.client.refusals.map(\.reason) == [
                "a compressed session: a piece needs a dictionary, but none was mentioned",
                "a compressed message: a dictionary is mentioned outside a session",
            ])
    }
}
