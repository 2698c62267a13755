import Testing

@testable import PatinaProtocol

@Suite struct LeaseMessageTests {
    static let request = LeaseMessage.Request(
        tables: ["a@1", "b"], seen: IntervalSet(1...9), earlier: IntervalSet(), duration: .seconds(10))

    @Test(
        "lease messages: each survives encoding, and a truncated one is refused",
        arguments: [LeaseMessage.Content.request(request), .answer(.unseenWrites), .taken(by: Sample.actor(3)), .release(version: 300)])
    func encoding(content: LeaseMessage.Content) throws {
        let message = LeaseMessage(content, attempt: 7 << 32, from: Sample.actor(1), to: Sample.actor(2))
        #expect(try LeaseMessage(from: ByteReader(message.bytes(cluster: 7)[Envelope.overhead...])) == message)
        for count in message.body.indices {
            #expect(throws: MalformedInput.self) { try LeaseMessage(from: ByteReader(message.body[..<count])) }
        }
    }
}
