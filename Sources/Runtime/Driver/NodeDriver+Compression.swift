import PatinaIO
import PatinaProtocol

/// Connects `PeerCompression` to the transport.
extension NodeDriver: CompressionOutlet {
    func transmit(_ message: [UInt8], to address: Address) { running?.transport.sendMessage(to: address, message) }

    func refuse(_ session: SessionID?, from address: Address, reason: String) {
        if let session { running?.transport.resetSession(session) }
        publishNotice(.malformed(from: address, reason: reason), now: .now)
    }

    func train(_ training: DictionaryTraining) {
        startThread(named: "patina-trainer") { [self] in
            let dictionary = training.run()
            loop.execute { self.compression?.trained(dictionary, now: .now) }
        }
    }
}
