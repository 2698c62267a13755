import PatinaProtocol

/// One message of a run, recorded for the report's diagrams and `trace.json`.
package struct RecordedMessage: Hashable {
    /// How it travelled.
    package enum Transport: UInt8, Hashable, CaseIterable {
        case datagram, message, session

        package var word: String { "\(self)" }
    }

    package let from: Int
    package let to: Int
    package let sent: Int64
    /// The arrival time, or nil if the network lost it.
    package var arrival: Int64?
    package let traffic: TrafficClass
    package let transport: Transport
    package let bytes: Int

    package init(from: Int, to: Int, sent: Int64, arrival: Int64? = nil, traffic: TrafficClass, transport: Transport, bytes: Int) {
        self.from = from
        self.to = to
        self.sent = sent
        self.arrival = arrival
        self.traffic = traffic
        self.transport = transport
        self.bytes = bytes
    }
}

/// The protocol that a message belongs to. It mirrors `Measurement.MessageClass`, in the order used by the charts.
package enum TrafficClass: Int, Hashable, CaseIterable {
    case membership, broadcast, sync, unknown

    package var word: String { "\(self)" }

    /// Classifies a datagram or message by its envelope.
    package init(of bytes: [UInt8]) {
        var reader = ByteReader(bytes)
        switch (try? Envelope.read(from: &reader)).flatMap({ MessageKind(rawValue: $0.kind) }) {
        case .membership: self = .membership
        case .broadcast: self = .broadcast
        case .sync: self = .sync
        case nil: self = .unknown
        }
    }
}

/// Keeps the messages shortly before and after a moment of interest, such as the first violation, using a ring buffer.
package struct MessageWindow {
    private var ring: [RecordedMessage] = []
    private var next = 0
    private let capacity: Int
    private let after: Int
    private var outstanding = 0
    /// The captured messages in sending order. Empty until `keep(at:)` is called.
    package private(set) var kept: [RecordedMessage] = []
    package private(set) var moment: Int64?
    /// The most recent messages, in sending order.
    package var latest: [RecordedMessage] { Array(ring[next...] + ring[..<next]) }

    package init(before: Int, after: Int) {
        capacity = before
        self.after = after
    }

    package mutating func append(_ message: RecordedMessage) {
        if outstanding > 0 {
            outstanding -= 1
            kept.append(message)
        }
        if ring.count < capacity {
            ring.append(message)
        } else {
            ring[next] = message
            next = (next + 1) % capacity
        }
    }

    /// Captures the buffered messages and those that follow. Only the first call has an effect.
    package mutating func keep(at time: Int64) {
        guard moment == nil else { return }
        moment = time
        kept = latest
        outstanding = after
    }
}
