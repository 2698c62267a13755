import PatinaProtocol
import Testing

@testable import PatinaRuntime

@Suite struct SessionProgressTests {
    @Test("sessions: the node sees that bytes are flowing while a piece is incomplete")
    func flowing() {
        let (end, session) = (CompressionEnd(1), SessionID(.peer, 1))
        var stream = end.compression.format.envelope(CompressedFormat.Kind.pieces.rawValue)
        end.compression.format.writePieces(of: ArraySlice(0..<40), packing: false, to: &stream)
        end.compression.opened(session, with: end.record.address)
        for (index, byte) in stream.enumerated() {
            end.compression.arrived(.sessionReceived(session, bytes: [byte]), now: .zero + .milliseconds(100 * index))
        }
        #expect(end.delivered.count(where: { $0 == .sessionReceived(session, bytes: []) }) == 8)
        #expect(end.delivered.last == .sessionReceived(session, bytes: Array(0..<40)))
    }
}
