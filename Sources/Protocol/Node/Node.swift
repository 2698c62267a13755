/// One node of the cluster, as a deterministic state machine. The simulator and the real agent run the same value.
///
/// It composes membership, broadcast, sync, confirmations and health gossip with the apply queue. Every event is handled in this order:
///
/// 1. The event goes to its state machine. A result from the store is applied to the ledger first.
/// 2. Membership's outputs are routed. Peer digests and new members go to sync, and broadcast learns of membership changes.
/// 3. Broadcast's outputs are routed. Received chunks go to the apply queue, and a detected region goes to membership.
/// 4. Sync's outputs are routed in the same way, together with its store reads.
/// 5. Now that the apply queue is up to date, sync may send further requests, and its outputs are routed again.
/// 6. The store gets the next batch if it is idle.
/// 7. Pending confirmation questions are answered, and the members table is updated.
/// 8. Any other changes are reported as `NodeNotification`s, so that the engine need not poll.
///
/// No state machine calls another. Everything that one needs from another passes through this type as a value.
public struct Node {
    /// The node's own deadlines.
    public enum Timer: Hashable, Sendable {
        /// The members changed a moment ago: persist them.
        case saveMembers
        /// Periodic maintenance: persist the members if they differ from the saved list.
        case maintenance
        /// A confirmation is pending: repeat its question, or report its result.
        case confirmation
    }

    public internal(set) var configuration: NodeConfiguration
    /// The versions that this node has. It equals the store's ledger once the store has responded to all operations.
    public internal(set) var ledger: VersionLedger

    var membership: Membership
    var broadcast: Broadcast
    var sync: Sync
    var applyQueue: ApplyQueue
    var operations = StoreOperations()
    var persistedMembers: PersistedMembers
    var confirmations: Confirmations
    var handover: WriteHandover
    /// Nil without `MemberFeatures.healthReports`.
    var healthGossip: HealthGossip?
    /// The store has failed in its last attempt to merge versions.
    package internal(set) var isMergeFailing = false
    var notified = NotificationState()
    var removalState: RemovalState
    /// The member that, according to a peer, has the address that this node advertises. It explains why no peer responds.
    public internal(set) var addressHolder: ActorID?
    /// The address of the last node of another cluster that sent this node a message.
    public internal(set) var stranger: Address?
    /// The removal of this node, once it has learned of it. It then stops contacting the cluster.
    package internal(set) var ownRemoval: HostRemoval?
    /// The last `Membership.revision` that broadcast was notified of.
    private var membersRevision: UInt64 = 0
    /// The chaos points of the node itself.
    var chaos: Chaos

    // Buffers that are reused from event to event, so that the hot path does not allocate.
    var membershipOutputs: [Membership.Output] = []
    private var broadcastOutputs: [Broadcast.Output] = []
    var syncOutputs: [Sync.Output] = []

    /// - Parameters:
    ///   - ledger: the store's ledger when it was opened.
    ///   - members: the persisted members, used to rejoin when no bootstrap address responds.
    public init(configuration: NodeConfiguration, ledger: VersionLedger, members: [MemberRecord]) {
        var configuration = configuration
        configuration.attributes = configuration.attributes.with(features: .core)
        persistedMembers = PersistedMembers(saved: members, generation: configuration.generation)
        if members.count > Broadcast.searchingMembers, let own = members.first(where: { $0.actor == configuration.actor }) {
            // The previous process may have taken a new generation when it detected its region. `Store` allows for that, but an engine
            // that only counts its starts does not.
            configuration.generation = max(configuration.generation, min(own.generation, MemberClaim.counterLimit - 1) + 1)
        }
        self.configuration = configuration
        self.ledger = ledger
        let random = Random(seed: configuration.seed)
        var membershipLimits = configuration.limits
        membershipLimits.datagramBytes -= Envelope.overhead
        membershipLimits.messageBytes -= Envelope.overhead
        let envelope = Envelope(cluster: configuration.cluster, kind: .membership).writer().bytes
        let identity = MemberRecord(actor: configuration.actor, address: configuration.address, generation: configuration.generation)
        membership = Membership(
            configuration: configuration.membership, identity: identity, attributes: configuration.attributes,
            cluster: configuration.cluster, bootstrap: configuration.bootstrap, known: members, limits: membershipLimits, prefix: envelope,
            random: random.fork("membership"))
        if membership.boundary.isOn { membership.boundary.identity = configuration.clusterIdentity }
        membership.digest = ledger.fingerprint
        membership.chaos = Chaos(configuration.chaos, random: random.fork("membership"))
        broadcast = Broadcast(configuration: configuration, random: random.fork("broadcast"))
        sync = Sync(configuration: configuration, fingerprint: ledger.fingerprint, random: random.fork("sync"))
        applyQueue = ApplyQueue(limits: configuration.limits)
        confirmations = Confirmations(configuration: configuration)
        handover = WriteHandover(configuration: configuration)
        removalState = RemovalState(own: configuration.attributes)
        chaos = Chaos(configuration.chaos, random: random)
        if configuration.attributes.features.contains(.healthReports) {
            healthGossip = HealthGossip(configuration: configuration, random: random.fork("conditions"))
        }
    }

    /// Handles one event and appends the resulting effects. It never suspends, blocks, reads a clock, or fails because of a peer's input.
    /// It traps if the engine breaks its contract, with a store result that was not requested or a local transaction of another actor.
    public mutating func handle(_ event: Event, now: Instant, into effects: inout Effects) {
        if let command = event.encodedCommand { return handle(input: .command(command), now: now, into: &effects) }
        if configuration.chaos.isOn { publishDigest(now: now) }
        switch event {
        case .started:
            removalState.retired.arrived(configuration.actor, now: now)
            if !removalState.hasStopped { toMembership(.started, now) }
            toSync(.started, now)
            effects.append(.schedule(.node(.maintenance), at: now + configuration.maintenanceInterval))
        case .datagramReceived(let sender, let bytes):
            receive(bytes, from: sender, isDatagram: true, now: now, into: &effects)
        case .messageReceived(let sender, let bytes):
            receive(bytes, from: sender, isDatagram: false, now: now, into: &effects)
        case .sessionOpened(let id, let sender):
            let isRefused = isSilenced || removalState.ignores(sender) || isForeign(sender, now: now, into: &effects)
            guard !isRefused else { return effects.append(.resetSession(id)) }
            toSync(.sessionOpened(id, from: sender), now)
        case .sessionReceived(let id, let bytes): toSync(.sessionReceived(id, bytes: bytes), now)
        case .sessionFinished(let id): toSync(.sessionFinished(id), now)
        case .sessionLost(let id): toSync(.sessionLost(id), now)
        // Sessions report their own loss, and only probes decide whether the peer is alive.
        case .peerLost(let peer):
            membership.boundary.lostConnection(to: peer, now: now)
            toBroadcast(.peerLost(peer), now)
        case .bootstrapResolved(let addresses): toMembership(.bootstrapResolved(addresses), now)
        case .deadlinePassed(.membership(let timer)): toMembership(.deadlinePassed(timer), now)
        case .deadlinePassed(.broadcast(let timer)): toBroadcast(.deadlinePassed(timer), now)
        case .deadlinePassed(.sync(let timer)): toSync(.deadlinePassed(timer), now)
        case .deadlinePassed(.node(.confirmation)): confirmations.timePassed(now: now, into: &effects)
        case .deadlinePassed(.node(let timer)): passed(timer, now: now, into: &effects)
        case .transactionCommitted(let chunks): committed(chunks, now: now)
        case .stored(let token, let result):
            storeReplied(token, StoreReply(result, answering: operations.kind(of: token)), now: now, into: &effects)
        case .storeChanged(let changes): storeUpdated(StoreUpdate(encoded: changes), now: now, into: &effects)
        case .commanded(.leave):
            // Send the health report and the batched chunks before the leave messages, after which the engine may shut down.
            sendLastHealthReport(now: now, into: &effects)
            toBroadcast(.leaving, now)
            routeBroadcast(now: now, into: &effects)
            toMembership(.leaveRequested, now)
        case .commanded(.rejoin):
            if !handover.isWaiting { sync.isLeaving = false }
            if !removalState.hasStopped { toMembership(.rejoinRequested, now) }
        case .commanded(.confirm(let request)):
            // Departed members can far outnumber the present ones, and matter only if the request may find no present peer.
            let needsDeparted = request.wanted == .all && (request.isRegional || membership.members.count == 1)
            let members = needsDeparted ? membership.all : membership.present
            confirmations.begin(request, among: members, unheard: membership.unheard, ledger: ledger, now: now, into: &effects)
        }
        route(now: now, into: &effects)
    }

    /// The form of `handle(_:now:into:)` that the simulator and the runtime use.
    package mutating func handle(input: NodeInput, now: Instant, into effects: inout Effects) {
        if case .event(let event) = input { return handle(event, now: now, into: &effects) }
        if configuration.chaos.isOn { publishDigest(now: now) }
        switch input {
        case .event: preconditionFailure("events are handled above")
        case .command(.audit): toSync(.auditWanted, now)
        case .command(.move(let address)): move(to: address, now: now)
        case .command(.reportHealth(let bytes)): report(bytes, now: now, into: &effects)
        case .command(.requestLags): askForLags(now: now, into: &effects)
        case .command(.handOver(let timeout, let hasUnlistedHosts)):
            beginHandover(timeout: timeout, hasUnlistedHosts: hasUnlistedHosts, now: now, into: &effects)
        case .command(.advertiseKeys(let keys)): advertise(membership.identity.attributes.with(keyIDs: keys), now: now, into: &effects)
        case .command(.askForPosition(let member, let number)): askForPosition(of: member, number: number, into: &effects)
        case .command(.stand(let standing)): sync.take(standing, now: now, into: &syncOutputs)
        case .command(.gossipHealth): gossipHealth(now: now, into: &effects)
        case .storeReplied(let token, let reply): storeReplied(token, reply, now: now, into: &effects)
        case .storeUpdated(let update): storeUpdated(update, now: now, into: &effects)
        }
        route(now: now, into: &effects)
    }

    /// Steps 2 to 8.
    private mutating func route(now: Instant, into effects: inout Effects) {
        if now >= removalState.reviewAt { review(now: now, into: &effects) }
        routeMembership(now: now, into: &effects)
        sendAddressNotice(into: &effects)
        routeBroadcast(now: now, into: &effects)
        if !membershipOutputs.isEmpty {
            routeMembership(now: now, into: &effects)
            routeBroadcast(now: now, into: &effects)
        }
        if broadcast.pulls.isActive { pullOfferedChunks(now: now, into: &effects) }
        routeSync(now: now, into: &effects)
        if sync.isHolding {
            toSync(.applyQueueChanged, now)
            routeSync(now: now, into: &effects)
        }
        fillStore(into: &effects)
        confirmations.answer(from: ledger, into: &effects)
        if handover.isWaiting { advanceHandover(now: now, into: &effects) }
        if let changes = membership.takeChanges(now: now) { show(changes, into: &effects) }
        if configuration.chaos.isOn { reportChaos(into: &effects) }
        appendNotifications(into: &effects)
    }

    /// Lets broadcast request further ranges. Broadcast and sync never fetch the same large chunk at the same time.
    @inline(never)
    private mutating func pullOfferedChunks(now: Instant, into effects: inout Effects) {
        let (asked, held) = (sync.own.flatMap(\.asked), sync.catchUp)
        // A sync request names far more than its response brings. Leaving small chunks to it would cut off this node's subtree, while
        // pulling them duplicates one response at most.
        func isSyncing(_ item: ChunkOffer.Item) -> Bool {
            if held.contains(item.id) { return true }
            return item.size > OfferedChunks.threshold
                && asked.contains { $0.actor == item.id.actor && $0.versions.contains(item.id.version) }
        }
        broadcast.pull(now: now, context: context, isSyncing: isSyncing, into: &broadcastOutputs)
        routeBroadcast(now: now, into: &effects)
        broadcast.pulls.settle(applyQueue)
        sync.pulled = broadcast.pulls.versions
    }

    private mutating func move(to address: Address, now: Instant) {
        configuration.address = address
        addressHolder = nil
        broadcast.address = address
        confirmations.configuration.address = address
        membership.move(to: address, now: now, into: &membershipOutputs)
    }

    private mutating func advertise(_ attributes: MemberAttributes, now: Instant, into effects: inout Effects) {
        guard attributes != membership.identity.attributes else { return }
        membership.advertise(attributes, now: now, into: &membershipOutputs)
        configuration.attributes = membership.identity.attributes
        saveRaisedGeneration(now: now, into: &effects)
    }

    // MARK: To the machines

    private mutating func toMembership(_ event: Membership.Event, _ now: Instant) {
        membership.handle(event, now: now, into: &membershipOutputs)
    }

    private mutating func toBroadcast(_ event: Broadcast.Event, _ now: Instant) {
        broadcast.handle(event, now: now, context: context, into: &broadcastOutputs)
    }

    mutating func toSync(_ event: Sync.Event, _ now: Instant) {
        sync.handle(event, now: now, context: context, into: &syncOutputs)
    }

    /// See `SyncStanding.removed`.
    @inline(__always) private var isSilenced: Bool { sync.standing == .removed }

    private var context: NodeContext {
        NodeContext(members: membership.members, ledger: ledger, applyQueue: applyQueue, traits: membership.attributes.traits)
    }

    private mutating func receive(_ bytes: [UInt8], from sender: Address, isDatagram: Bool, now: Instant, into effects: inout Effects) {
        var reader = ByteReader(bytes)
        let envelope: Envelope
        do throws(MalformedInput) {
            guard bytes.count <= configuration.limits.messageBytes else {
                throw MalformedInput("\(bytes.count) bytes exceed the message size limit")
            }
            envelope = try Envelope.read(from: &reader)
        } catch {
            effects.append(.measure(.received(.unknown, bytes: bytes.count)))
            effects.append(.notify(.malformed(from: sender, reason: "\(isDatagram ? "a datagram" : "a message"): \(error)")))
            return
        }
        guard envelope.cluster == configuration.cluster else {
            return ignore(envelope, from: sender, isDatagram: isDatagram, into: &effects)
        }
        if envelope.kind != MessageKind.membership.rawValue, isForeign(sender, now: now, into: &effects) { return }
        // A membership packet names its sender, which may be a new member at the address of a removed one.
        if removalState.ignores(sender), envelope.kind != MessageKind.membership.rawValue, envelope.kind != RemovalNotice.kind { return }
        switch MessageKind(rawValue: envelope.kind) {
        case .membership:
            toMembership(isDatagram ? .datagramReceived(reader.rest, from: sender) : .messageReceived(reader.rest, from: sender), now)
            if removalState.retired.tracksSuccessors || !membership.removals.isEmpty { noteSender(at: sender, now: now, into: &effects) }
        case .broadcast:
            effects.append(.measure(.received(.broadcast, bytes: bytes.count)))
            toBroadcast(.received(reader, from: sender), now)
        case .sync:
            effects.append(.measure(.received(.sync, bytes: bytes.count)))
            effects.append(.notify(.malformed(from: sender, reason: "a sync message outside a session")))
        case nil where envelope.kind == AddressNotice.kind: noticed(reader, from: sender, into: &effects)
        case nil where envelope.kind == RemovalNotice.kind: receiveRemovalNotice(reader, from: sender, now: now, into: &effects)
        case nil where envelope.kind == LeaseMessage.kind: receiveLeaseMessage(reader, from: sender, into: &effects)
        case nil where envelope.kind == HealthMessage.kind && healthGossip != nil:
            receiveHealth(reader, from: sender, isDatagram: isDatagram, now: now, into: &effects)
        case nil:
            effects.append(.measure(.received(.unknown, bytes: bytes.count)))
            effects.append(.measure(.skipped(.unknown)))
        }
    }

    private mutating func committed(_ chunks: [Chunk], now: Instant) {
        guard let first = chunks.first?.id else { return }
        precondition(
            chunks.allSatisfy { $0.id.actor == configuration.actor && $0.id.version == first.version },
            "a local transaction must be one version of this node's own actor")
        note([.completed(first.actor, versions: first.version...first.version)], now: now)
        let copies = min(membership.members.count - 1, 2 * broadcast.configuration.fanout)
        handover.wrote(bytes: chunks.reduce(0) { $0 + $1.body.count }, copies: copies, now: now)
        toBroadcast(.committed(chunks), now)
    }

    // MARK: From the machines

    private mutating func routeMembership(now: Instant, into effects: inout Effects) {
        guard !membershipOutputs.isEmpty else { return }
        var outputs = take(&membershipOutputs)
        outputs.drain { output in
            switch output {
            case .sendDatagram(let address, let bytes): effects.append(.sendDatagram(to: address, bytes: bytes))
            case .sendMessage(let address, let bytes): effects.append(.sendMessage(to: address, bytes: bytes))
            case .schedule(let timer, let instant): effects.append(.schedule(.membership(timer), at: instant))
            case .measure(let measurement): effects.append(.measure(measurement))
            // This comes with every probe, so it bypasses `toSync` and the cost of building a context.
            case .digestHeard(let peer, let digest):
                sync.absent.heard(digest, ledger)
                if digest == ledger.fingerprint, let member = membership.members.member(peer) {
                    noteAgreement(with: member, now: now)
                    confirmations.holds(peer, nil, into: &effects)
                }
                sync.heard(digest, from: peer, now: now, into: &syncOutputs)
            case .notify(let notice):
                effects.append(.notify(notice))
                membersChanged(notice, now: now, into: &effects)
            }
        }
        giveBack(&outputs, to: &membershipOutputs)
        appendBoundaryNotifications(into: &effects)
        guard membersRevision != membership.revision else { return }
        membersRevision = membership.revision
        removalState.requestReview(at: now)
        saveRaisedGeneration(now: now, into: &effects)
        broadcast.membersChanged(now: now, members: membership.members.count, into: &broadcastOutputs)
    }

    private mutating func routeBroadcast(now: Instant, into effects: inout Effects) {
        guard !broadcastOutputs.isEmpty else { return }
        var outputs = take(&broadcastOutputs)
        if isSilenced { outputs.removeAll(where: \.tellsPeers) }
        outputs.drain { output in
            switch output {
            case .sendMessage(let address, let bytes):
                greetIfReconnecting(address, into: &effects)
                effects.append(.sendMessage(to: address, bytes: bytes))
            case .sendCopy(let address, let bytes): effects.append(.sendDatagram(to: address, bytes: bytes))
            case .arrived(let chunk, let hops, let isGraft):
                // Only sync fetches the writes of a removed host, and only from members that have stored them.
                if !membership.removals.isEmpty, membership.removals.barring(chunk.id.actor) != nil { return }
                if sync.catchUp.broadcast.versions.contains(chunk.id) {
                    effects.append(.measure(.duplicate(chunk.id)))
                    return
                }
                guard sync.keep(chunk, ledger: ledger, now: now) || offer(chunk, into: &effects) else { return }
                effects.append(.measure(.delivered(chunk.id, hops: hops)))
                if ControlTable.changed(by: chunk.body) == .clusterRecords { effects.append(notification: .recordsArrived(chunk)) }
                if isGraft { effects.append(.measure(.repaired(chunk.id))) }
            case .asked(let list): confirmations.asked(list, ledger: ledger, now: now, into: &effects)
            case .confirmed(let list, let holder):
                confirmations.confirmed(list, by: holder, asker: membership.members.member(list.actor), into: &effects)
            case .sent(let list, let asked):
                confirmations.sent(list, to: membership.members.member(asked), into: &effects)
            case .positionAsked(let asker, let number): tellPosition(to: asker, number: number, into: &effects)
            case .positionTold(let answer): heard(answer, now: now, into: &effects)
            case .regionFound(let region):
                membership.advertise(foundRegion: region, now: now, into: &membershipOutputs)
                configuration.attributes = membership.identity.attributes
                saveRaisedGeneration(now: now, into: &effects)
            case .contacted(let address): membership.join(through: address, into: &membershipOutputs)
            case .schedule(let timer, let instant): effects.append(.schedule(.broadcast(timer), at: instant))
            case .notify(let notice): effects.append(.notify(notice))
            case .measure(let measurement): effects.append(.measure(measurement))
            }
        }
        giveBack(&outputs, to: &broadcastOutputs)
    }

    private mutating func routeSync(now: Instant, into effects: inout Effects) {
        guard !syncOutputs.isEmpty else { return }
        var outputs = take(&syncOutputs)
        outputs.drain { output in
            switch output {
            case .openSession(let id, let address):
                greetIfReconnecting(address, into: &effects)
                effects.append(.openSession(id, to: address))
            case .write(let id, let bytes): effects.append(.writeSession(id, bytes: bytes))
            case .finish(let id): effects.append(.finishSession(id))
            case .reset(let id): effects.append(.resetSession(id))
            case .audit(let task, let serial): effects.append(task: .audit(task), operations.give(.audit(serial)))
            case .examine(let question, let id): effects.append(task: .audit(.examine(question)), operations.give(.examine(id)))
            case .snapshot(let task, let purpose): effects.append(task: .snapshot(task), operations.give(.snapshot(purpose)))
            case .snapshotNotification(let notification): effects.append(notification: .snapshot(notification))
            case .read(let request, let id): effects.append(task: .read(request), operations.give(.read(id)))
            case .arrived(let chunk):
                // A session may also deliver chunks that broadcast has delivered in the meantime.
                if ledger.contains(chunk.id) {
                    effects.append(.measure(.duplicate(chunk.id)))
                } else if !offer(chunk, into: &effects), !applyQueue.contains(chunk.id) {
                    sync.chunkWasDropped(chunk.id, now: now)
                }
            case .arrivedTogether(let group):
                // A reduced chunk of a deferred version may say that its table has been dropped.
                let chunks = group.chunks.filter {
                    $0.ties == .reduced ? !ledger.isComplete($0.id.actor, $0.id.version) : !ledger.contains($0.id)
                }
                applyQueue.offerTogether(chunks, group.empties, required: group.required)
            case .schedule(let timer, let instant): effects.append(.schedule(.sync(timer), at: instant))
            case .notify(let notice): effects.append(.notify(notice))
            case .measure(let measurement): effects.append(.measure(measurement))
            }
        }
        giveBack(&outputs, to: &syncOutputs)
    }

    /// Returns true if the chunk is new and has entered the apply queue.
    private mutating func offer(_ chunk: Chunk, into effects: inout Effects) -> Bool {
        switch chaos.point(.intakeFull) ? .full(.pendingChunks) : applyQueue.offer(chunk) {
        case .taken: return true
        case .pending: effects.append(.measure(.duplicate(chunk.id)))
        case .full(let bound): effects.append(.measure(.dropped(bound)))
        }
        return false
    }
}

extension Node {
    private mutating func reportChaos(into effects: inout Effects) {
        let fired = membership.chaos.takeFired() + broadcast.chaos.takeFired() + sync.chaos.takeFired() + chaos.takeFired()
        for point in fired { effects.append(.measure(.chaos(point: point.rawValue))) }
    }
}

extension Broadcast.Output {
    fileprivate var tellsPeers: Bool {
        switch self {
        case .sendMessage, .sendCopy, .asked, .positionAsked: true
        default: false
        }
    }
}

private func take<Output>(_ outputs: inout [Output]) -> [Output] {
    var taken: [Output] = []
    swap(&taken, &outputs)
    return taken
}

/// Reuses a drained buffer, unless it is large or routing has filled its replacement in the meantime.
private func giveBack<Output>(_ handled: inout [Output], to outputs: inout [Output]) {
    if outputs.isEmpty, handled.capacity <= 1_024 { swap(&handled, &outputs) }
}
