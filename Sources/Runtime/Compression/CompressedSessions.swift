import PatinaProtocol

/// The compression state of each direction of the open sync sessions. The transport bounds their number.
struct CompressedSessions {
    final class Incoming {
        let peer: Address
        /// False until a complete envelope has shown that the stream is compressed.
        var isInPieces = false
        /// The node has finished its response to this client and ignores further input.
        var isIgnored = false
        /// An incomplete envelope or piece.
        var buffer: [UInt8] = []
        /// When the node last got an event for this session.
        var reportedAt: Instant?
        /// The dictionary that this end mentioned. It is retained here, because the cache may evict it.
        var mentioned: CompressionDictionary?
        /// The dictionary that the other end mentioned.
        var theirs: Fingerprint?

        init(peer: Address) { self.peer = peer }
    }

    enum Outgoing {
        case unwritten(to: Address)
        case inPieces(packing: Bool)
    }

    var incoming: [SessionID: Incoming] = [:]
    var outgoing: [SessionID: Outgoing] = [:]
}

/// Compression of sync sessions. The envelope of each direction says whether it is compressed. A client mentions its dictionary, and a
/// server that has the same one uses it. No state outlives the session, because sync must be able to repair messages that were lost for
/// lack of a dictionary.
extension PeerCompression {
    /// Registers a session that either end opened.
    func opened(_ session: SessionID, with peer: Address) {
        sessions.incoming[session] = CompressedSessions.Incoming(peer: peer)
        if isEnabled { sessions.outgoing[session] = .unwritten(to: peer) }
    }

    /// This end has finished writing.
    func finished(_ session: SessionID) {
        sessions.outgoing[session] = nil
        guard session.initiator == .peer, let incoming = sessions.incoming[session] else { return }
        (incoming.isIgnored, incoming.buffer) = (true, [])
    }

    /// Drops the state of a session that was reset or lost.
    func forget(_ session: SessionID) {
        sessions.incoming[session] = nil
        sessions.outgoing[session] = nil
    }

    /// Returns the bytes that the transport sends for the node's `bytes`.
    func encode(_ bytes: [UInt8], in session: SessionID) -> [UInt8] {
        guard isEnabled else { return bytes }
        var sent = bytes
        switch sessions.outgoing[session] {
        case .unwritten(let peer):
            // A client that compresses can also decompress, whatever address it connects from.
            let reads = peers.reads(at: peer) || sessions.incoming[session]?.isInPieces == true
            sessions.outgoing[session] = nil
            guard reads, format.kind(of: bytes) == MessageKind.sync.rawValue else { break }
            let packing = peers.unpacks(at: peer)
            sessions.outgoing[session] = .inPieces(packing: packing)
            sent = format.envelope(CompressedFormat.Kind.pieces.rawValue)
            format.writePieces(of: bytes.dropFirst(Envelope.overhead), packing: packing, to: &sent)
        case .inPieces(let packing):
            sent = []
            mention(in: session, to: &sent)
            let theirs = sessions.incoming[session]?.theirs
            let dictionary = ownDictionary.flatMap { $0.fingerprint == theirs ? $0 : nil }
            // Every release that mentions dictionaries supports packed digits.
            format.writePieces(of: bytes[...], with: dictionary, packing: packing || theirs != nil, to: &sent)
        case nil: break
        }
        counted.rawBytes += UInt64(bytes.count)
        counted.sentBytes += UInt64(sent.count)
        return sent
    }

    /// Mentions the dictionary once, and not with the greeting: between nodes that are in sync, only an audit follows the greeting.
    private func mention(in session: SessionID, to sent: inout [UInt8]) {
        guard session.initiator == .node, let incoming = sessions.incoming[session], incoming.mentioned == nil,
            peers.readsMentions(at: incoming.peer), let dictionary = ownDictionary
        else { return }
        incoming.mentioned = dictionary
        format.writeMention(of: dictionary, to: &sent)
    }

    func received(_ bytes: [UInt8], in session: SessionID, now: Instant) {
        guard let incoming = sessions.incoming[session] else { return outlet.deliver(.sessionReceived(session, bytes: bytes)) }
        if incoming.isIgnored { return }
        if incoming.buffer.isEmpty { incoming.buffer = bytes } else { incoming.buffer += bytes }
        if !incoming.isInPieces {
            guard incoming.buffer.count >= Envelope.overhead else { return }
            guard format.kind(of: incoming.buffer) == CompressedFormat.Kind.pieces.rawValue else {
                sessions.incoming[session] = nil
                return outlet.deliver(.sessionReceived(session, bytes: incoming.buffer))
            }
            incoming.isInPieces = true
            incoming.buffer.removeFirst(Envelope.overhead)
            outlet.deliver(.sessionReceived(session, bytes: format.envelope(MessageKind.sync.rawValue)))
        }
        var rest = incoming.buffer[...]
        do throws(MalformedInput) {
            // Deliver one piece at a time, so that a small input never expands to much memory, and the node can end the session in between.
            while sessions.incoming[session] != nil, let piece = try format.readPiece(from: &rest, mentioned: incoming.mentioned) {
                switch piece {
                case .content(let content): if !content.isEmpty { outlet.deliver(.sessionReceived(session, bytes: content)) }
                case .mention(let fingerprint): incoming.theirs = fingerprint
                }
            }
            if rest.count < incoming.buffer.count {
                (incoming.buffer, incoming.reportedAt) = (Array(rest), now)
            } else if let reportedAt = incoming.reportedAt {
                guard now - reportedAt >= CompressionLimits.progressInterval else { return }
                incoming.reportedAt = now
                outlet.deliver(.sessionReceived(session, bytes: []))
            } else {
                incoming.reportedAt = now
            }
        } catch {
            counted.unread += 1
            forget(session)
            outlet.refuse(session, from: incoming.peer, reason: "a compressed session: \(error)")
            outlet.deliver(.sessionLost(session))
        }
    }
}
