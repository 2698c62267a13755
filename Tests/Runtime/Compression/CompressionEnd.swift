import PatinaProtocol

@testable import PatinaRuntime

/// One node's compression, with what it has sent and given its node. Time is what the test says.
final class CompressionEnd: CompressionOutlet {
    let record: MemberRecord
    var sent: [(message: [UInt8], to: Address)] = []
    var delivered: [Event] = []
    var refusals: [(session: SessionID?, reason: String)] = []
    var trainings: [DictionaryTraining] = []
    private let isEnabled: Bool
    private let files: DictionaryFiles
    private let messageBytes: Int

    lazy var compression: PeerCompression = {
        var settings = CompressionSettings()
        settings.isEnabled = isEnabled
        return PeerCompression(
            settings, files: files, actor: record.actor, cluster: 0, messageBytes: messageBytes, now: .zero, outlet: self)
    }()

    init(
        _ number: Int, generation: UInt64 = 1, isEnabled: Bool = true, files: DictionaryFiles = DictionaryFiles(),
        messageBytes: Int = Limits().messageBytes
    ) {
        record = MemberRecord(
            actor: ActorID(high: 1, low: UInt64(number)), address: Address(ipv4: 0x0A00_0000 + UInt32(number), port: 4_001),
            generation: generation)
        self.isEnabled = isEnabled
        self.files = files
        self.messageBytes = messageBytes
    }

    func transmit(_ message: [UInt8], to address: Address) { sent.append((message, address)) }
    func deliver(_ event: Event) { delivered.append(event) }
    func refuse(_ session: SessionID?, from address: Address, reason: String) { refusals.append((session, reason)) }
    func train(_ training: DictionaryTraining) { trainings.append(training) }

    func meet(_ member: MemberRecord, reads: Bool = true, unpacks: Bool = true, readsMentions: Bool = true, state: Member.State = .alive) {
        let features: MemberFeatures = [.compression, unpacks ? .packedDigits : [], readsMentions ? .sessionDictionaries : []]
        let attributes = MemberAttributes(features: reads ? features : [])
        compression.show(MemberChanges(rows: [.init(record: member, state: state, attributes: attributes, roundTripClass: nil)]))
    }

    /// What goes to the transport last for a message that is all of an event.
    @discardableResult
    func send(_ message: [UInt8], to other: CompressionEnd, now: Instant = .zero) -> [UInt8] {
        compression.send(message, to: other.record.address, now: now)
        compression.forgetMessages()
        return sent.last?.message ?? []
    }

    func receive(_ message: [UInt8], from other: CompressionEnd, now: Instant = .zero) {
        compression.arrived(.messageReceived(from: other.record.address, bytes: message), now: now)
    }

    var messages: [[UInt8]] { delivered.compactMap { if case .messageReceived(_, let bytes) = $0 { bytes } else { nil } } }
    var sessionBytes: [UInt8] { delivered.flatMap { if case .sessionReceived(_, let bytes) = $0 { bytes } else { [UInt8]() } } }

    static func introduce(_ ends: [CompressionEnd]) { for end in ends { for other in ends { end.meet(other.record) } } }

    /// Delivers messages and their responses until both ends are silent.
    static func exchange(_ ends: [CompressionEnd], now: Instant = .zero) {
        while let end = ends.first(where: { !$0.sent.isEmpty }) {
            let (message, address) = end.sent.removeFirst()
            ends.first { $0.record.address == address }?.receive(message, from: end, now: now)
        }
    }
}

enum TestDictionaries {
    /// Trained on the first rows of 30 hosts, and the messages that follow those.
    static let trained: (bytes: [UInt8], later: [[UInt8]]) = {
        var rows = DiscoveryRows(hosts: 30)
        let samples = (0..<CompressionLimits.firstSamples).map { _ in Array(rows.message().dropFirst(Envelope.overhead)) }
        return (DictionaryTraining(samples: samples, incumbent: nil, level: 3).run() ?? [], (0..<300).map { _ in rows.message() })
    }()

    /// As good, and another one for each number.
    static func variant(_ number: UInt8) -> [UInt8] { trained.bytes + [number] }
}
