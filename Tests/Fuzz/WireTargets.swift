import PatinaStore

@testable import PatinaCore
@testable import PatinaProtocol
@testable import PatinaRuntime
@testable import PatinaTrust

/// What peers send, and the logs that nodes write of it.
let wireTargets = [
    // Valid messages in any order, to clusters of one to five nodes.
    Target(name: "peers") { PeerMessages.run($0) },
    Target(name: "frames") { bytes in
        var reader = ByteReader(bytes)
        _ = try? Envelope.read(from: &reader)
        let body = reader.rest
        if let packet = try? MembershipPacket(body) { precondition((try? MembershipPacket(packet.encoded[...])) != nil) }
        if let message = try? HealthMessage(from: reader) {
            precondition((try? HealthMessage(from: ByteReader(message.bytes(cluster: 0)[Envelope.overhead...]))) != nil)
        }
        if let message = try? SurveyMessage(bytes: [1, 0, 0, SurveyMessage.kind] + body, cluster: 0) {
            precondition((try? SurveyMessage(bytes: message.bytes(cluster: 0), cluster: 0)) == message)
        }
        _ = try? ClusterObservation(bytes: Array(body))
        if let notice = try? RemovalNotice(from: reader) {
            precondition(HostRemoval(notice.removal.record) == notice.removal)
        }
        if let message = try? LeaseMessage(from: reader) { precondition((try? LeaseMessage(from: ByteReader(message.body))) == message) }
        _ = HostRemoval(ClusterRecord(kind: .removal, key: "", value: Array(body)))
        var records = reader
        while !records.isAtEnd, (try? BroadcastRecord.read(from: &records)) != nil {}
        if let frame = try? SyncFrame.read(from: reader) {
            var writer = ByteWriter()
            frame.write(to: &writer)
        }
        _ = try? PackedKey.decode(Array(body))
        _ = (try? CertificateUpdate(bytes: bytes))?.chain(ifSigning: [0])
        let keys = [String(decoding: bytes.prefix(64), as: UTF8.self), String(repeating: "0", count: 32)]
        _ = RevocationList(keys.map { ClusterRecord(kind: .revocation, key: $0, value: bytes) })
        if let changeset = try? ChangesetCodec.decode(Array(body)) {
            let written = ChangesetCodec.encode(changeset)
            precondition((try? ChangesetCodec.decode(written)).map(ChangesetCodec.encode) == written, "what is read is written alike")
        }
    },
    Target(name: "compressed") { CompressedInput.run($0) },
    Target(name: "rows") { RowsTarget.run($0) },
    Target(name: "recordings") { bytes in
        var reader = EventLogReader()
        reader.feed(recording(of: bytes))
        while (try? reader.next()) ?? nil != nil {}
        var rubbish = EventLogReader()
        rubbish.feed(bytes)
        while (try? rubbish.next()) ?? nil != nil {}
    },
]

/// A log with a sound header, and records whose bodies are pieces of `bytes`, with the checks that they need to be read at all.
private func recording(of bytes: [UInt8]) -> [UInt8] {
    let header = EventLogHeader(
        build: "fuzz", wall: 0, start: .zero, detail: .whole, configuration: Sample.configuration(1), ledger: VersionLedger(), members: [])
    guard var writer = EventLogWriter(header) else { preconditionFailure("the header fits") }
    var log = writer.take()
    var choices = Choices(bytes)
    var number: UInt64 = 1
    while !choices.isAtEnd {
        let body = [EventLog.Kind.step.rawValue] + choices.text(upTo: 255)
        let check = EventLogCheck(number: number, length: body.count)
        let sum = body.withUnsafeBytes { check.sum(of: $0) }
        log += (0..<4).map { UInt8(truncatingIfNeeded: body.count >> (8 * $0)) }
        log += (0..<2).map { UInt8(truncatingIfNeeded: check.ofLength >> (8 * $0)) }
        log += (0..<4).map { UInt8(truncatingIfNeeded: sum >> (8 * $0)) }
        log += body
        number += 1
    }
    return log
}
