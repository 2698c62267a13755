import PatinaAccess
import PatinaProtocol

/// The operations that `PeerCompression` needs from the `NodeDriver`.
protocol CompressionOutlet: AnyObject {
    /// Passes a message to the transport unchanged.
    func transmit(_ message: [UInt8], to address: Address)
    /// Passes an event to the node.
    func deliver(_ event: Event)
    /// Reports malformed input from a peer. The driver must reset the session, if there is one.
    func refuse(_ session: SessionID?, from address: Address, reason: String)
    /// Runs a training on another thread, and passes the result to `PeerCompression.trained`.
    func train(_ training: DictionaryTraining)
}

/// The compression layer between a node and its transport. It compresses broadcast messages and sessions for peers that support it, and
/// decompresses what peers send. The node is unaware of it. It reads no clock and is confined to one thread.
///
/// Membership messages are never compressed, because they are how a node learns that a peer restarted as a release without compression.
final class PeerCompression {
    private(set) var format: CompressedFormat
    let isEnabled: Bool
    unowned let outlet: any CompressionOutlet
    /// Empty unless this node compresses.
    private(set) var peers = CompressionPeers()
    var sessions = CompressedSessions()
    var counted = CompressionCounters()
    private let actor: ActorID
    private let level: Int
    private let messageBytes: Int
    private var cache: DictionaryCache
    private var samples = DictionarySamples()
    /// One sample per event is enough, because its other messages mostly relay the same rows.
    private var hasSampled = false
    /// During a training, the dictionary that the new one has to beat.
    private var incumbent: DictionaryName?
    /// The peer that the best dictionary came from.
    private var bestSource: Address?
    private(set) var messages = CompressedMessages()
    private var sendingLimit: RateLimit

    /// - Parameter messageBytes: `Limits.messageBytes`
    init(
        _ settings: CompressionSettings, files: DictionaryFiles, actor: ActorID, cluster: UInt16, messageBytes: Int, now: Instant,
        outlet: any CompressionOutlet
    ) {
        format = CompressedFormat(cluster: cluster, level: settings.level)
        isEnabled = settings.isEnabled
        level = settings.level
        self.actor = actor
        self.messageBytes = messageBytes
        self.outlet = outlet
        cache = DictionaryCache(files)
        let rate = CompressionLimits.dictionariesPerSecond
        sendingLimit = RateLimit(burst: rate, perSecond: rate, now: now)
    }

    var counters: CompressionCounters {
        var counters = counted
        counters.dictionaries = UInt64(cache.count)
        return counters
    }

    /// The dictionary that this node compresses with.
    var ownDictionary: CompressionDictionary? { cache.own?.dictionary }

    func show(_ changes: MemberChanges) { if isEnabled { peers.show(changes) } }

    /// Replaces the operator's dictionaries.
    func replace(_ files: DictionaryFiles) { cache.replace(files) }

    /// Resets the state for a node that replaces the previous one and has none of its sessions.
    func renew(cluster: UInt16) {
        format = CompressedFormat(cluster: cluster, level: level)
        sessions = CompressedSessions()
    }

    // MARK: Out

    /// Sends a message of the node.
    func send(_ message: [UInt8], to address: Address, now: Instant) {
        guard isEnabled, format.kind(of: message) == MessageKind.broadcast.rawValue else { return outlet.transmit(message, to: address) }
        let isWorthIt = message.count >= CompressionLimits.leastBytes && message.count <= messageBytes && peers.reads(at: address)
        let sent = isWorthIt ? compress(message, for: address, now: now) : message
        counted.rawBytes += UInt64(message.count)
        counted.sentBytes += UInt64(sent.count)
        outlet.transmit(sent, to: address)
    }

    /// Clears the message cache once all effects of an event have been performed.
    func forgetMessages() {
        messages.removeAll()
        hasSampled = false
    }

    private func compress(_ message: [UInt8], for address: Address, now: Instant) -> [UInt8] {
        let dictionary = dictionary(for: address, now: now)
        sample(message, now: now)
        return messages.compress(message, with: dictionary, packing: peers.unpacks(at: address), in: format)
    }

    /// This node's dictionary, if the peer has it. Otherwise the dictionary is offered, with backoff.
    private func dictionary(for address: Address, now: Instant) -> CompressionDictionary? {
        guard let own = cache.own else { return nil }
        switch peers.standing(of: address, with: own.dictionary.number, now: now) {
        case .agreed: return own.dictionary
        case .toBeOffered: transmit(DictionaryMessage(kind: .offer, sender: actor, name: own.name), to: address)
        case .waiting: break
        }
        return nil
    }

    private func transmit(_ word: DictionaryMessage, to address: Address) {
        let message = format.envelope(CompressedFormat.Kind.word.rawValue) + word.bytes
        if isEnabled { counted.sentBytes += UInt64(message.count) }
        outlet.transmit(message, to: address)
    }

    // MARK: In

    /// Decompresses a transport event and passes the result to the node.
    func arrived(_ event: Event, now: Instant) {
        switch event {
        case .messageReceived(let sender, let bytes):
            do throws(MalformedInput) {
                guard let message = try open(bytes, from: sender, now: now) else { return }
                if isEnabled, format.kind(of: message) == MessageKind.broadcast.rawValue { sample(message, now: now) }
                outlet.deliver(.messageReceived(from: sender, bytes: message))
            } catch {
                counted.unread += 1
                outlet.refuse(nil, from: sender, reason: "a compressed message: \(error)")
            }
            return
        case .sessionReceived(let session, let bytes): return received(bytes, in: session, now: now)
        case .sessionOpened(let session, let peer): opened(session, with: peer)
        case .sessionFinished(let session): sessions.incoming[session] = nil
        case .sessionLost(let session): forget(session)
        default: break
        }
        outlet.deliver(event)
    }

    /// Returns the message for the node; nil if the bytes contain none.
    private func open(_ bytes: [UInt8], from sender: Address, now: Instant) throws(MalformedInput) -> [UInt8]? {
        switch format.kind(of: bytes).flatMap(CompressedFormat.Kind.init) {
        case nil: return bytes
        case .pieces, .block, .packedBlock, .headed:
            if let message = try format.decompress(bytes, limit: messageBytes, dictionary: { cache.use($0, now: now) }) { return message }
            counted.unread += 1
            transmit(DictionaryMessage(kind: .lack, sender: actor), to: sender)
        case .word:
            if let word = try DictionaryMessage.read(bytes.dropFirst(Envelope.overhead)) { try observe(word, from: sender, now: now) }
        }
        return nil
    }

    /// Replies over the connection that the message came from. Its sender supports this protocol, even if it is not a known member.
    private func observe(_ word: DictionaryMessage, from address: Address, now: Instant) throws(MalformedInput) {
        let before = cache.best?.name
        func answer(_ kind: DictionaryMessage.Kind) { transmit(DictionaryMessage(kind: kind, sender: actor, name: word.name), to: address) }
        switch word.kind {
        case .offer:
            if cache.has(word.name, now: now) {
                answer(.have)
            } else if cache.wants(word.name, of: word.sender, now: now) {
                answer(.want)
            }
            if word.name.isTrained, let best = cache.best, word.name < best.name {
                transmit(DictionaryMessage(kind: .offer, sender: actor, name: best.name), to: address)
            }
        case .want:
            guard let asked = [cache.chosen, cache.best].compactMap(\.self).first(where: { $0.name == word.name }),
                sendingLimit.take(now: now) != nil
            else { return }
            return transmit(
                DictionaryMessage(kind: .content, sender: actor, name: asked.name, content: asked.dictionary.bytes[...]), to: address)
        case .content: if try cache.take(word.content, as: word.name, of: word.sender, now: now) { answer(.have) }
        case .have: break
        case .lack: return peers.noteLack(of: word.sender)
        }
        if let own = cache.own, own.name.fingerprint == word.name.fingerprint { peers.note(word.sender, has: own.dictionary.number) }
        guard let best = cache.best, best.name != before else { return }
        samples.rest(now: now)
        // A node that does not compress makes no offers otherwise, so the peer would keep the dictionary that has just lost.
        if !isEnabled, let previous = bestSource, previous != address {
            transmit(DictionaryMessage(kind: .offer, sender: actor, name: best.name), to: previous)
        }
        bestSource = address
    }

    // MARK: Training

    private func sample(_ message: [UInt8], now: Instant) {
        guard !hasSampled, cache.chosen == nil, message.count >= CompressionLimits.leastBytes else { return }
        hasSampled = true
        guard let ripe = samples.add(message.dropFirst(Envelope.overhead), now: now, rank: { peers.rank(of: actor) }) else { return }
        incumbent = cache.best?.name
        outlet.train(
            DictionaryTraining(samples: ripe, actors: peers.actors(with: actor), incumbent: cache.best?.dictionary.bytes, level: level))
    }

    /// Adopts the result of a training, unless a dictionary from another node arrived meanwhile.
    func trained(_ bytes: [UInt8]?, now: Instant) {
        samples.rest(now: now)
        guard incumbent == cache.best?.name, let bytes, let dictionary = CompressionDictionary(bytes) else { return }
        let name = DictionaryName(fingerprint: dictionary.fingerprint, epoch: min(incumbent?.epoch ?? 0, .max - 1) + 1)
        _ = try? cache.take(bytes[...], as: name, of: actor, now: now)
    }
}
