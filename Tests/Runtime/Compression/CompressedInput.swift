import PatinaProtocol

@testable import PatinaRuntime

/// Gives a node all that it decompresses, and traps when that is not bounded: the target `compressed` of `make fuzz`.
///
/// The input is a row of steps: a byte for the kind and for the seconds that pass, two for a length, and so many bytes.
final class CompressedInput {
    enum Step: UInt8, CaseIterable {
        /// What follows the cluster in an envelope.
        case message
        /// A dictionary. It is given its true name, without which it would never be used.
        case dictionary
        /// A block for the last dictionary.
        case block
        /// The next bytes of a session.
        case session
        /// The next bytes of a compressed backup.
        case backup
        /// A body that the node sends, with whichever dictionary it was given, and must read again.
        case echo
    }

    private static let messageBytes = 4_096
    /// A backup may stand for any number of bytes; no more are looked at.
    private static let backupBytes = 1 << 20

    /// Messages and pieces that came out, and steps that were refused.
    private(set) var read = 0
    private(set) var refused = 0
    private let node = CompressionEnd(1, messageBytes: CompressedInput.messageBytes)
    private let peer = CompressionEnd(2)
    private let session = SessionID(.peer, 0)
    private var name = DictionaryName(fingerprint: .zero, epoch: 0)
    private var backup: (reader: StreamDecompressor, bytes: Int)?
    private var now = Instant.zero

    @discardableResult
    static func run(_ bytes: [UInt8]) -> CompressedInput {
        let input = CompressedInput()
        input.node.meet(input.peer.record)
        var rest = bytes[...]
        while let first = rest.popFirst(), let low = rest.popFirst(), let high = rest.popFirst() {
            let content = rest.prefix(min(Int(high) << 8 | Int(low), messageBytes - Envelope.overhead))
            rest = rest.dropFirst(content.count)
            let (seconds, kind) = Int(first).quotientAndRemainder(dividingBy: Step.allCases.count)
            input.now = input.now + .seconds(seconds)
            input.take(Array(content), as: Step.allCases[kind])
            input.check()
        }
        return input
    }

    private func take(_ bytes: [UInt8], as step: Step) {
        let format = node.compression.format
        func receive(_ message: [UInt8]) { node.receive(message, from: peer, now: now) }
        switch step {
        case .message: receive(format.envelope(0).dropLast() + bytes)
        case .dictionary:
            name = DictionaryName(fingerprint: CompressionDictionary(bytes)?.fingerprint ?? .zero, epoch: name.epoch + 1)
            let word = DictionaryMessage(kind: .content, sender: peer.record.actor, name: name, content: bytes[...])
            receive(format.envelope(CompressedFormat.Kind.word.rawValue) + word.bytes)
        case .block:
            let number = withUnsafeBytes(of: name.fingerprint.dictionaryNumber.littleEndian) { Array($0) }
            receive(format.envelope(CompressedFormat.Kind.block.rawValue) + number + bytes)
            // Few blocks of a fuzzer get past zstd.
            withUnsafeTemporaryAllocation(byteCount: Self.messageBytes, alignment: 1) { room in
                bytes.withUnsafeBytes { _ = try? PackedDigits.unpack($0, into: room) }
            }
        case .session:
            if node.compression.sessions.incoming[session] == nil { node.compression.opened(session, with: peer.record.address) }
            // As a client has, so that pieces for a dictionary get as far as zstd.
            node.compression.sessions.incoming[session]?.mentioned = node.compression.ownDictionary
            node.compression.arrived(.sessionReceived(session, bytes: bytes), now: now)
        case .backup: restore(bytes)
        case .echo:
            let message = format.envelope(MessageKind.broadcast.rawValue) + bytes
            receive(node.send(message, to: peer, now: now))
            precondition(node.messages == [message], "what is compressed is read as it was")
        }
    }

    private func restore(_ bytes: [UInt8]) {
        var (reader, count) = backup ?? (StreamDecompressor(), 0)
        do {
            try reader.decompress(bytes) { piece in
                precondition(piece.count <= 128 << 10, "a backup comes in bounded pieces")
                read += 1
                count += piece.count
                if count > Self.backupBytes { throw MalformedInput("enough") }
            }
            backup = (reader, count)
        } catch {
            refused += 1
            backup = nil
        }
    }

    private func check() {
        for event in node.delivered {
            switch event {
            case .messageReceived(_, let bytes): precondition(bytes.count <= Self.messageBytes, "a message stays within its limit")
            case .sessionReceived(_, let bytes): precondition(bytes.count <= CompressionLimits.pieceBytes, "a piece stays within its limit")
            default: continue
            }
            read += 1
        }
        refused += node.refusals.count
        let waiting = node.compression.sessions.incoming[session]?.buffer.count ?? 0
        precondition(waiting < CompressionLimits.pieceBytes + 3, "a session keeps less than one piece")
        precondition(node.compression.counters.dictionaries <= CompressionLimits.learnedDictionaries, "dictionaries are bounded")
        (node.delivered, node.refusals, node.sent) = ([], [], [])
    }
}
