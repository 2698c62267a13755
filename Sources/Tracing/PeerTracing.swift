import PatinaProtocol
import Synchronization

/// The tracing layer between a node and its transport. It records merges and sync sessions, adds trace contexts to what the node sends,
/// and removes them from what it receives.
///
/// Every input and every effect passes through one for one, so the node behaves as it does without tracing. It is confined to one thread.
package final class PeerTracing {
    private struct Session {
        let peer: Address
        /// A server's span starts with the client's first bytes, which may name its parent.
        var span: ActiveSpan?
        var sentBytes = 0
        var receivedBytes = 0
    }

    private let tracer: Tracer
    private let carrier: TraceCarrier
    private let limits: Limits
    private var merges: MergeSpans
    private var sessions = BoundedMap<SessionID, Session>(limit: TraceLimits.openSpans)
    /// The live members that have the feature, in both directions.
    private var addresses: [ActorID: Address] = [:]
    private var peers: [Address: ActorID] = [:]

    package init(_ tracer: Tracer, for node: NodeConfiguration) {
        (self.tracer, carrier, limits, merges) = (tracer, TraceCarrier(cluster: node.cluster), node.limits, MergeSpans(tracer))
    }

    /// Returns the input for the node.
    package func incoming(_ input: NodeInput, now: Instant) -> NodeInput {
        switch input {
        case .event(.messageReceived(let sender, let bytes)): return .event(.messageReceived(from: sender, bytes: strip(bytes, now)))
        case .event(.datagramReceived(let sender, let bytes)): return .event(.datagramReceived(from: sender, bytes: strip(bytes, now)))
        case .event(.sessionOpened(let id, let peer)): sessions[id] = Session(peer: peer)
        case .event(.sessionReceived(let id, let bytes)): return .event(.sessionReceived(id, bytes: received(bytes, in: id)))
        case .event(.sessionLost(let id)): end(id, errorType: "connection_lost")
        case .event(.sessionFinished(let id)) where id.initiator == .node: end(id, errorType: "closed_by_peer")
        case .storeReplied(let token, let reply): merges.batchEnded(token, reply)
        default: break
        }
        return input
    }

    /// Returns the effect for the driver.
    package func outgoing(_ effect: Effect, now: Instant) -> Effect {
        switch effect {
        case .sendMessage(let peer, let bytes): return .sendMessage(to: peer, bytes: annotate(bytes, for: peer, limits.messageBytes, now))
        case .sendDatagram(let peer, let bytes):
            return .sendDatagram(to: peer, bytes: annotate(bytes, for: peer, limits.datagramBytes, now))
        case .openSession(let id, let peer): sessions[id] = tracer.start("sync", .client, parent: nil).map { Session(peer: peer, span: $0) }
        case .writeSession(let id, let bytes): return .writeSession(id, bytes: sending(bytes, in: id))
        case .finishSession(let id): end(id)
        case .resetSession(let id): end(id, errorType: "reset")
        case .store(.apply(let chunks, _), let token): merges.batchBegan(token, chunks)
        case .notify(.versionApplied(let actor, let version)): merges.applied(ActorVersion(actor, version), now: now)
        case .notify(.chunkRefused(let id, _)): merges.refused(ActorVersion(id.actor, id.version), now: now)
        case .showMembers(let changes): update(changes)
        default: break
        }
        return effect
    }

    private func update(_ changes: MemberChanges) {
        for actor in changes.forgotten + changes.rows.map(\.record.actor) {
            // Another member may have taken over the address.
            if let address = addresses.removeValue(forKey: actor), peers[address] == actor { peers[address] = nil }
        }
        for row in changes.rows where row.state.isPresent && row.attributes.features.contains(.traceContexts) {
            addresses[row.record.actor] = row.record.address
            if row.state == .alive || peers[row.record.address] == nil { peers[row.record.address] = row.record.actor }
        }
    }

    // MARK: Broadcast

    private func annotate(_ message: [UInt8], for peer: Address, _ limit: Int, _ now: Instant) -> [UInt8] {
        guard Envelope.isBroadcast(message), peers[peer] != nil else { return message }
        let contexts = tracer.writes.withLock { $0.encoded(for: message, now: now) }
        guard !contexts.isEmpty else { return message }
        let annotated = carrier.adding(contexts, toBroadcast: message)
        return annotated.count <= limit ? annotated : message
    }

    private func strip(_ message: [UInt8], _ now: Instant) -> [UInt8] {
        guard let (contexts, original) = carrier.split(broadcast: message) else { return message }
        merges.received(contexts: contexts, now: now)
        return original
    }

    // MARK: Sync

    private func sending(_ bytes: [UInt8], in id: SessionID) -> [UInt8] {
        guard let session = sessions[id] else { return bytes }
        sessions[id]?.sentBytes += bytes.count
        guard id.initiator == .node, session.sentBytes == 0, peers[session.peer] != nil, let span = session.span else { return bytes }
        var writer = ByteWriter()
        span.context.write(to: &writer)
        return carrier.adding(writer.bytes, toSession: bytes)
    }

    private func received(_ bytes: [UInt8], in id: SessionID) -> [UInt8] {
        guard var session = sessions[id] else { return bytes }
        var bytes = bytes
        // The envelope of a compressed session arrives alone.
        let start = Envelope.overhead - session.receivedBytes
        let isPastEnvelope = bytes.count > start
        if session.span == nil, isPastEnvelope {
            var parent: SpanContext?
            if var found = carrier.split(session: bytes, at: start) {
                (parent, bytes) = (try? SpanContext(from: &found.content), found.original)
            }
            // A client with tracing that sends no context has decided not to sample the session.
            if parent != nil || peers[session.peer] == nil { session.span = tracer.start("serve sync", .server, parent: parent) }
        }
        session.receivedBytes += bytes.count
        sessions[id] = session.span == nil && isPastEnvelope ? nil : session
        return bytes
    }

    private func end(_ id: SessionID, errorType: String? = nil) {
        guard let session = sessions[id].take(), let span = session.span else { return }
        span.set("network.peer.address", session.peer.host)
        span.set("network.peer.port", session.peer.port)
        span.set("patina.sync.sent_bytes", session.sentBytes)
        span.set("patina.sync.received_bytes", session.receivedBytes)
        span.end(errorType: errorType)
    }
}
