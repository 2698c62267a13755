import PatinaProtocol

/// Delivers arriving datagrams, messages and connection losses to nodes.
extension Simulation {
    func datagramArrives(from: Int, to: Int, bytes: [UInt8]) {
        let host = hosts[to]
        guard host.isUp, !host.drops(from: hosts[from]) else { return }
        timeline.trace.record(.datagram, host: to, at: clock.now, bytes: bytes)
        referee.metrics.delivered(bytes: bytes.count)
        deliver(.datagramReceived(from: hosts[from].address, bytes: bytes), to: host)
    }

    func messageArrives(_ message: SimulatorEvent.Message) {
        let host = hosts[message.to]
        let wasReset = transport.isPaced && transport.connections[message.connection].epoch != message.epoch
        let isLost = wasReset || transport.hasOutlivedSender(message)
        guard host.processID == message.toProcessID, host.isUp, !isLost, !host.drops(from: hosts[message.from]) else {
            referee.metrics.messagesLost += 1
            return
        }
        timeline.trace.record(.message, host: host.index, at: clock.now, bytes: message.bytes)
        referee.metrics.delivered(bytes: message.bytes.count)
        deliver(.messageReceived(from: hosts[message.from].address, bytes: message.bytes), to: host)
    }

    func transportEventArrives(_ event: Event, at host: SimulatedHost, processID: Int) {
        guard host.processID == processID, host.isUp else { return }
        switch event {
        case .sessionLost: timeline.trace.record(.sessionLost, host: host.index, at: clock.now)
        case .peerLost: timeline.trace.record(.peerLost, host: host.index, at: clock.now)
        default: preconditionFailure("the transport reports losses only, not \(event)")
        }
        deliver(event, to: host)
    }
}
