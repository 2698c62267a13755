extension MemberFeatures {
    /// The member takes part in surveys. The engine sets this, because it runs the `Survey` beside the node.
    package static let surveys = MemberFeatures(rawValue: 1 << 17)
}

/// A message or datagram of a survey (`Sources/Protocol/wire-format.md`). It is sent only to members that advertise the feature.
package struct SurveyMessage: Hashable, Sendable {
    static let kind: UInt8 = 24

    package enum Body: Hashable, Sendable {
        /// The first participant is the coordinator.
        case begin(window: Duration, participants: [ActorID])
        /// The times count from the moment at which their sender began to record.
        case ping(sequence: Int, sentAt: Duration)
        case pong(sequence: Int, sentAt: Duration, answeredAt: Duration)
        case report(SurveyReport)
    }

    package var survey: UInt64
    /// The sender's position among the participants.
    package var sender: Int
    /// Nil for a kind from a newer release.
    package var body: Body?

    init(survey: UInt64, sender: Int, _ body: Body) { (self.survey, self.sender, self.body) = (survey, sender, body) }

    /// Pings travel as datagrams, so that their loss shows.
    package var isDatagram: Bool {
        switch body {
        case .ping, .pong: true
        case .begin, .report, nil: false
        }
    }

    /// True if bytes from the transport are for the survey and not for the node.
    package static func matches(_ bytes: [UInt8]) -> Bool { bytes.count >= Envelope.overhead && bytes[Envelope.overhead - 1] == kind }

    package func bytes(cluster: UInt16) -> [UInt8] {
        var writer = Envelope(cluster: cluster, kind: .membership).writer(capacity: 32)
        writer.replace(at: Envelope.overhead - 1, with: Self.kind)
        writer.write(survey)
        writer.writeVarint(UInt64(sender))
        switch body {
        case .begin(let window, let participants):
            writer.write(UInt8(1))
            writer.write(microseconds: window)
            writer.writeList(participants) { $0.write($1) }
        case .ping(let sequence, let sentAt):
            writer.write(UInt8(2))
            writer.writeVarint(UInt64(sequence))
            writer.write(microseconds: sentAt)
        case .pong(let sequence, let sentAt, let answeredAt):
            writer.write(UInt8(3))
            writer.writeVarint(UInt64(sequence))
            writer.write(microseconds: sentAt)
            writer.write(microseconds: answeredAt)
        case .report(let report):
            writer.write(UInt8(4))
            report.write(to: &writer)
        case nil: writer.write(UInt8.max)
        }
        return writer.bytes
    }

    package init(bytes: [UInt8], cluster: UInt16) throws(MalformedInput) {
        var reader = ByteReader(bytes)
        let envelope = try Envelope.read(from: &reader)
        guard envelope.cluster == cluster, envelope.kind == Self.kind else { throw MalformedInput("not a survey of this cluster") }
        survey = try reader.readUInt64()
        sender = try reader.readParticipant()
        switch try reader.readByte() {
        case 1:
            let window = try reader.readSignedMicroseconds()
            guard SurveyLimits.window.contains(window) else { throw MalformedInput("the window is out of range") }
            var participants: [ActorID] = []
            for _ in 0..<(try reader.readCount(limit: SurveyLimits.participants, of: "participants")) {
                participants.append(try reader.readActor())
            }
            body = .begin(window: window, participants: participants)
        case 2: body = .ping(sequence: try reader.readCount(limit: 1 << 30, of: "pings"), sentAt: try reader.readSignedMicroseconds())
        case 3:
            body = .pong(
                sequence: try reader.readCount(limit: 1 << 30, of: "pings"), sentAt: try reader.readSignedMicroseconds(),
                answeredAt: try reader.readSignedMicroseconds())
        case 4: body = .report(try SurveyReport(from: &reader))
        default: body = nil
        }
    }
}
