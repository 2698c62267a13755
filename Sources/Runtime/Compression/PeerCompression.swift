import PatinaAccess
import PatinaProtocol

/// What `PeerCompression` needs of a driver.
protocol CompressionOutlet: AnyObject {
    /// To the transport, as it is.
    func transmit(_ message: [UInt8], to address: Address)
    /// To the node.
    func deliver(_ event: Event)
    /// A peer has sent what cannot be read. The session, if it was one, is to be reset.
    func refuse(_ session: SessionID?, from address: Address, reason: String)
    /// To be run on another thread; `PeerCompression.trained` takes the result.
    func train(_ training: DictionaryTraining)
}

/// Stands between a node and its transport: compresses broadcast messages and sessions for members that read them, and opens what others
/// have compressed. The node knows nothing of it. Reads no clock, and belongs to one thread.
///
/// What membership says is never compressed: by it a node learns that a peer has come back as a build that does not read this.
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
    private var shelf: DictionaryShelf
    private var samples = DictionarySamples()
    /// One message of an event is enough: the others mostly pass on the same rows.
    private var hasSampled = false
    /// While a training runs: what its dictionary has to be better than.
    private var rival: DictionaryName?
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
        shelf = DictionaryShelf(files)
        let rate = CompressionLimits.dictionariesPerSecond
        sendingLimit = RateLimit(burst: rate, perSecond: rate, now: now)
    }

    var counters: CompressionCounters {
        var counters = counted
        counters.dictionaries = UInt64(shelf.count)
        return counters
    }

    /// The one that this node writes with.
    var ownDictionary: CompressionDictionary? { shelf.own?.dictionary }

    func show(_ changes: MemberChanges) { if isEnabled { peers.show(changes) } }

    /// The operator's dictionaries are others.
    func replace(_ files: DictionaryFiles) { shelf.replace(files) }

    /// For a node that takes the place of the former one, and has none of its sessions.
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

    /// All that the node wanted upon an event is done: no message of it goes to anybody else.
    func forgetMessages() {
        messages.removeAll()
        hasSampled = false
    }

    private func compress(_ message: [UInt8], for address: Address, now: Instant) -> [UInt8] {
        let dictionary = dictionary(for: address, now: now)
        sample(message, now: now)
        return messages.compress(message, with: dictionary, packing: peers.unpacks(at: address), in: format)
    }

    /// Ours, when the peer has it. Otherwise it is offered now and then.
    private func dictionary(for address: Address, now: Instant) -> CompressionDictionary? {
        guard let own = shelf.own else { return nil }
        switch peers.standing(of: address, with: own.dictionary.number, now: now) {
        case .agreed: return own.dictionary
        case .toBeOffered: say(DictionaryWord(kind: .offer, sender: actor, name: own.name), to: address)
        case .waiting: break
        }
        return nil
    }

    private func say(_ word: DictionaryWord, to address: Address) {
        let message = format.envelope(CompressedFormat.Kind.word.rawValue) + word.bytes
        if isEnabled { counted.sentBytes += UInt64(message.count) }
        outlet.transmit(message, to: address)
    }

    // MARK: In

    /// Takes what the transport says, and gives the node what that means.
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
        case .sessionReceived(let session, let bytes): return received(bytes, in: session)
        case .sessionOpened(let session, let peer): opened(session, with: peer)
        case .sessionFinished(let session): sessions.incoming[session] = nil
        case .sessionLost(let session): forget(session)
        default: break
        }
        outlet.deliver(event)
    }

    /// The message for the node; nil when there is none in these bytes.
    private func open(_ bytes: [UInt8], from sender: Address, now: Instant) throws(MalformedInput) -> [UInt8]? {
        switch format.kind(of: bytes).flatMap(CompressedFormat.Kind.init) {
        case nil: return bytes
        case .pieces, .block, .packedBlock, .headed:
            if let message = try format.decompress(bytes, limit: messageBytes, dictionary: { shelf.use($0, now: now) }) { return message }
            counted.unread += 1
            say(DictionaryWord(kind: .lack, sender: actor), to: sender)
        case .word: if let word = try DictionaryWord.read(bytes.dropFirst(Envelope.overhead)) { try hear(word, from: sender, now: now) }
        }
        return nil
    }

    /// Answers go back over the connection that brought the word: whoever says one reads them, known as a member or not.
    private func hear(_ word: DictionaryWord, from address: Address, now: Instant) throws(MalformedInput) {
        let before = shelf.best?.name
        func answer(_ kind: DictionaryWord.Kind) { say(DictionaryWord(kind: kind, sender: actor, name: word.name), to: address) }
        switch word.kind {
        case .offer:
            if shelf.has(word.name, now: now) {
                answer(.have)
            } else if shelf.wants(word.name, of: word.sender, now: now) {
                answer(.want)
            }
            if word.name.isTrained, let best = shelf.best, word.name < best.name {
                say(DictionaryWord(kind: .offer, sender: actor, name: best.name), to: address)
            }
        case .want:
            guard let asked = [shelf.chosen, shelf.best].compactMap(\.self).first(where: { $0.name == word.name }),
                sendingLimit.take(now: now) != nil
            else { return }
            return say(DictionaryWord(kind: .content, sender: actor, name: asked.name, content: asked.dictionary.bytes[...]), to: address)
        case .content: if try shelf.take(word.content, as: word.name, of: word.sender, now: now) { answer(.have) }
        case .have: break
        case .lack: return peers.noteLack(of: word.sender)
        }
        if let own = shelf.own, own.name.fingerprint == word.name.fingerprint { peers.note(word.sender, has: own.dictionary.number) }
        if shelf.best?.name != before { samples.rest(now: now) }
    }

    // MARK: Training

    private func sample(_ message: [UInt8], now: Instant) {
        guard !hasSampled, shelf.chosen == nil, message.count >= CompressionLimits.leastBytes else { return }
        hasSampled = true
        guard let ripe = samples.add(message.dropFirst(Envelope.overhead), now: now, rank: { peers.rank(of: actor) }) else { return }
        rival = shelf.best?.name
        outlet.train(
            DictionaryTraining(samples: ripe, actors: peers.actors(with: actor), rival: shelf.best?.dictionary.bytes, level: level))
    }

    /// What a training has given. It is dropped when another node was faster.
    func trained(_ bytes: [UInt8]?, now: Instant) {
        samples.rest(now: now)
        guard rival == shelf.best?.name, let bytes, let dictionary = CompressionDictionary(bytes) else { return }
        let name = DictionaryName(fingerprint: dictionary.fingerprint, epoch: min(rival?.epoch ?? 0, .max - 1) + 1)
        _ = try? shelf.take(bytes[...], as: name, of: actor, now: now)
    }
}
