/// The effects that `Confirmations` and `HealthGossip` can ask for. They write to the node's `Effects` through this protocol, so that they
/// do not depend on `Effect`, which refers to the timers of every state machine and of the node itself.
protocol EffectSink {
    /// Sends a reliable message and counts its bytes.
    mutating func send(_ message: [UInt8], to address: Address, as kind: Measurement.MessageClass)
    /// Sends a datagram and counts its bytes.
    mutating func send(datagram: [UInt8], to address: Address, as kind: Measurement.MessageClass)
    mutating func notify(_ notice: Notice)
    mutating func measure(_ measurement: Measurement)
    mutating func scheduleConfirmationTimer(at instant: Instant)
    mutating func scheduleHealthTimer(at instant: Instant)
}
