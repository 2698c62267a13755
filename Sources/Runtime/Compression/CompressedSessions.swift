import PatinaProtocol

/// The directions of sessions that are compressed, or may turn out to be. The transport bounds their number.
struct CompressedSessions {
    final class Incoming {
        let peer: Address
        /// False until the envelope is whole.
        var isInPieces = false
        /// The node has said its last word to this client, and looks at nothing more that it writes.
        var isIgnored = false
        /// A part of the envelope, or of one piece.
        var buffer: [UInt8] = []
        /// The dictionary that this end has mentioned. It is kept here, because the shelf may drop it meanwhile.
        var mentioned: CompressionDictionary?
        /// The one that the other end has.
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

/// Each direction of a session says in its envelope whether it is compressed. A client mentions its dictionary, and a server that has
/// the same answers with it. So nothing is agreed beyond the session, which has to repair what was lost for want of a dictionary.
extension PeerCompression {
    /// By either end.
    func opened(_ session: SessionID, with peer: Address) {
        sessions.incoming[session] = CompressedSessions.Incoming(peer: peer)
        if isEnabled { sessions.outgoing[session] = .unwritten(to: peer) }
    }

    /// This end writes no more.
    func finished(_ session: SessionID) {
        sessions.outgoing[session] = nil
        guard session.initiator == .peer, let incoming = sessions.incoming[session] else { return }
        (incoming.isIgnored, incoming.buffer) = (true, [])
    }

    /// It was reset, or lost.
    func forget(_ session: SessionID) {
        sessions.incoming[session] = nil
        sessions.outgoing[session] = nil
    }

    /// What the transport is to write for these bytes of the node.
    ///
    func encode(_ bytes: [UInt8], in session: SessionID) -> [UInt8] {
        guard isEnabled else { return bytes }
        var sent = bytes
        switch sessions.outgoing[session] {
        case .unwritten(let peer):
            // A client that compresses reads it too, whichever address it calls from.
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
            // Every build that mentions one reads packed digits, whichever address it calls from.
            format.writePieces(of: bytes[...], with: dictionary, packing: packing || theirs != nil, to: &sent)
        case nil: break
        }
        counted.rawBytes += UInt64(bytes.count)
        counted.sentBytes += UInt64(sent.count)
        return sent
    }

    /// Once, and not with the greeting: between equal nodes nothing but an audit follows that.
    private func mention(in session: SessionID, to sent: inout [UInt8]) {
        guard session.initiator == .node, let incoming = sessions.incoming[session], incoming.mentioned == nil,
            peers.readsMentions(at: incoming.peer), let dictionary = ownDictionary
        else { return }
        incoming.mentioned = dictionary
        format.writeMention(of: dictionary, to: &sent)
    }

    func received(_ bytes: [UInt8], in session: SessionID) {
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
            // One after the other, so that few bytes never stand for many in memory, and the node can end the session in between.
            while sessions.incoming[session] != nil, let piece = try format.readPiece(from: &rest, mentioned: incoming.mentioned) {
                switch piece {
                case .content(let content): if !content.isEmpty { outlet.deliver(.sessionReceived(session, bytes: content)) }
                case .mention(let fingerprint): incoming.theirs = fingerprint
                }
            }
            if rest.count < incoming.buffer.count { incoming.buffer = Array(rest) }
        } catch {
            counted.unread += 1
            forget(session)
            outlet.refuse(session, from: incoming.peer, reason: "a compressed session: \(error)")
            outlet.deliver(.sessionLost(session))
        }
    }
}
