/// What `Conditions` may know of the members, at the moment of an event.
struct ConditionContext {
    var own: Member
    var members: MemberTable
    /// By the index that an entry of `members` has for its attributes.
    var traits: [MemberTraits]
    var goneSince: [ActorID: Instant] = [:]

    /// Present members with the feature, this node included, in ascending order of actor. O(n).
    var peers: [MemberTable.Place] {
        members.indices.map(members.place(at:)).filter {
            members[$0].record.actor == own.record.actor || traits[Int(members[$0].attributes)].features.contains(.conditions)
        }
    }
}

/// Knows of every member, also of the dead, how it said last that it is.
///
/// A node tells its condition when that has changed enough, and the less often the larger the cluster is. News goes along one tree over
/// the members, so that each hears it once, however many change at the same time. What the tree loses, and what was said before a node
/// came, is found by comparing with a random member (`Conditions+Comparison.swift`). The engine gives the beat, by saying how the node is.
struct Conditions: Sendable {
    /// What has become of a member.
    enum Standing: Hashable, Sendable {
        case present
        /// Membership has not heard of it, and nobody has said that it is gone.
        case strange(since: Instant)
        case gone(Member.State, since: Instant)
    }

    struct Entry: Sendable {
        var stamp: ConditionStamp
        var words: ConditionWords
        /// When the member said it.
        var said: Instant
        var standing: Standing
        /// It waits to be passed on, and this is who need not be told.
        var informant: ActorID?
    }

    /// Children of a member in the tree.
    static let fanout = 4
    /// Each neighbour in the tree is sent so many bytes of news at most, and then none for so long.
    static let newsBytes = 16 * 1_024
    static let newsPause = Duration.milliseconds(500)
    /// How long the condition of somebody is kept of whom membership does not hear.
    static let strangerPatience = Duration.seconds(30)

    /// The least time between two conditions of one member. All together say at most 50 grave things a second, and 2 slight ones.
    static func pause(before change: MemberCondition.Change, members: Int) -> Duration {
        change == .grave ? max(.seconds(1), .milliseconds(20 * members)) : max(.seconds(10), .milliseconds(500 * members))
    }

    let actor: ActorID
    let cluster: UInt16
    let limits: Limits
    private let membership: MembershipConfiguration
    var random: Random
    /// This node's own included; at most `Limits.members`.
    private(set) var entries = SortedDictionary<ActorID, Entry>()
    /// The greatest stamp that others have of this node. An earlier process of it may have got further.
    private var floor = ConditionStamp.zero
    private var news = Queue<ActorID>()
    private var nextNews = Instant.zero
    private var isNewsScheduled = false
    var comparison = Comparison()
    var survey = LagSurvey()

    init(configuration: NodeConfiguration, random: Random) {
        actor = configuration.actor
        cluster = configuration.cluster
        limits = configuration.limits
        membership = configuration.membership.sane
        self.random = random
    }

    // MARK: Events

    /// The engine says how this node is, every few seconds.
    mutating func beat(_ condition: MemberCondition, now: Instant, context: ConditionContext, into effects: inout some EffectSink) {
        review(now: now, context: context)
        survey.forget(now: now)
        say(ConditionWords(condition, of: context.own), now: now, context: context)
        passOn(now: now, context: context, into: &effects)
        compareIfDue(now: now, context: context, into: &effects)
    }

    mutating func receive(_ message: ConditionMessage, now: Instant, context: ConditionContext, into effects: inout some EffectSink) {
        guard message.sender != actor else { return }
        switch message.body {
        case .news(let items):
            for item in items { learn(item, from: message.sender, now: now, context: context, into: &effects) }
        case .repairs(let items): repair(with: items, from: message.sender, now: now, context: context, into: &effects)
        case .sums(let sums): answer(sums: sums, of: message.address, now: now, context: context, into: &effects)
        case .stamps(let bits, let buckets, let stamps):
            answer(stamps, in: buckets, bits: bits, of: message.address, now: now, context: context, into: &effects)
        case .wants(let actors): give(actors, to: message.address, now: now, context: context, into: &effects)
        case .lagQuestion: answer(.lags(survey.own), to: message.address, now: now, context: context, into: &effects)
        case .lags(let lags): survey.answered(lags, by: message.sender, now: now)
        case nil: effects.measure(.skipped(.membership))
        }
        passOn(now: now, context: context, into: &effects)
    }

    mutating func newsIsDue(now: Instant, context: ConditionContext, into effects: inout some EffectSink) {
        isNewsScheduled = false
        passOn(now: now, context: context, into: &effects)
    }

    /// The node has left the cluster. Should it come back, comparisons make up for what it did not pass on.
    mutating func dropNews() {
        isNewsScheduled = false
        while let member = news.popFirst() { entries[member]?.informant = nil }
    }

    /// Somebody looks at the lags of other members.
    mutating func askForLags(now: Instant, context: ConditionContext, into effects: inout some EffectSink) {
        for member in survey.choose(now: now, context: context) {
            send(.lagQuestion, to: member.address, context: context, into: &effects)
        }
    }

    // MARK: What is known

    private mutating func say(_ words: ConditionWords, now: Instant, context: ConditionContext) {
        let (told, generation) = (entries[actor], context.own.record.generation)
        if let told, told.stamp.generation >= generation {
            let change = floor > told.stamp ? .grave : words.condition.change(since: told.words.condition)
            guard change != .none, now - told.said >= Self.pause(before: change, members: context.members.count) else { return }
        }
        var stamp = max(floor, told?.stamp ?? .zero)
        // A random start keeps a generation that comes twice, as after a restore, from saying two things under one stamp.
        if stamp.generation < generation { stamp = ConditionStamp(generation: generation, serial: random.below(UInt64(8_192))) }
        stamp.serial = min(stamp.serial + 1, MemberClaim.counterLimit)
        keep(Entry(stamp: stamp, words: words, said: now, standing: .present, informant: actor), of: actor)
    }

    /// Somebody has this stamp of this node.
    mutating func heardOfItself(_ stamp: ConditionStamp) { floor = max(floor, stamp) }

    /// Returns whether the item was new.
    ///
    /// - Parameter informant: nil: it is not to be passed on.
    @discardableResult
    mutating func learn(
        _ item: ConditionItem, from informant: ActorID?, now: Instant, context: ConditionContext, into effects: inout some EffectSink
    ) -> Bool {
        guard item.actor != actor else {
            heardOfItself(item.stamp)
            return false
        }
        let known = entries[item.actor]?.stamp
        let told: Standing = item.state.isPresent ? .present : .gone(item.state, since: now - item.goneFor)
        guard known.map({ $0 < item.stamp }) ?? true,
            let standing = standing(of: item.actor, item.stamp, formerly: told, now: now, context: context)
        else { return false }
        // The last place is this node's own.
        guard known != nil || entries.count + (entries[actor] == nil ? 1 : 0) < limits.members else {
            effects.measure(.dropped(.members))
            return false
        }
        keep(Entry(stamp: item.stamp, words: item.words, said: now - item.age, standing: standing, informant: informant), of: item.actor)
        return true
    }

    private mutating func keep(_ entry: Entry, of member: ActorID) {
        if entry.informant != nil, entries[member]?.informant == nil { news.append(member) }
        entries[member] = entry
    }

    /// Nil when the condition is of no interest any more: a later process has taken the place, or the member is gone for too long.
    private func standing(
        of member: ActorID, _ stamp: ConditionStamp, formerly: Standing, now: Instant, context: ConditionContext
    ) -> Standing? {
        var standing = formerly == .present ? .strange(since: now) : formerly
        if let place = context.members.place(of: member) {
            let known = context.members[place]
            guard known.record.generation <= stamp.generation else { return nil }
            standing = known.state.isPresent ? .present : .gone(known.state, since: context.goneSince[member] ?? now)
        }
        switch standing {
        case .present: return standing
        case .strange(let since): return now - since < Self.strangerPatience ? standing : nil
        case .gone(let state, let since):
            return now - since < (state == .left ? membership.forgetLeftAfter : membership.forgetDownAfter) ? standing : nil
        }
    }

    private mutating func review(now: Instant, context: ConditionContext) {
        for index in (0..<entries.count).reversed() where entries.keys[index] != actor {
            let (member, stamp, former) = (entries.keys[index], entries.values[index].stamp, entries.values[index].standing)
            guard let standing = standing(of: member, stamp, formerly: former, now: now, context: context) else {
                entries[member] = nil
                continue
            }
            if standing != former { entries[member]?.standing = standing }
        }
    }

    func item(_ entry: Entry, of member: ActorID, now: Instant) -> ConditionItem {
        var item = ConditionItem(actor: member, stamp: entry.stamp, age: now - entry.said, words: entry.words)
        if case .gone(let state, let since) = entry.standing { (item.state, item.goneFor) = (state, now - since) }
        return item
    }

    // MARK: The tree

    private mutating func passOn(now: Instant, context: ConditionContext, into effects: inout some EffectSink) {
        if !news.isEmpty, now >= nextNews {
            nextNews = now + Self.newsPause
            let batch = takeNews(now: now)
            for neighbour in neighbours(context) {
                let items = batch.filter { $0.informant != neighbour.actor }.map(\.item)
                if !items.isEmpty { send(.news(items), to: neighbour.address, context: context, into: &effects) }
            }
        }
        guard !news.isEmpty, !isNewsScheduled else { return }
        isNewsScheduled = true
        effects.scheduleHealthTimer(at: nextNews)
    }

    private mutating func takeNews(now: Instant) -> [(item: ConditionItem, informant: ActorID)] {
        var batch: [(item: ConditionItem, informant: ActorID)] = []
        var room = min(Self.newsBytes, limits.messageBytes) - ConditionMessage.headBytes
        while let member = news.first {
            if let entry = entries[member], let informant = entry.informant {
                let item = item(entry, of: member, now: now)
                guard item.size <= room || batch.isEmpty else { break }
                room -= item.size
                batch.append((item, informant))
                entries[member]?.informant = nil
            }
            _ = news.popFirst()
        }
        return batch
    }

    /// Parent and children, as in a heap over the members that take part.
    private func neighbours(_ context: ConditionContext) -> [MemberRecord] {
        let peers = context.peers
        let own = peers.partitioningIndex { context.members[$0].record.actor >= actor }
        let first = min(Self.fanout * own + 1, peers.count)
        let positions = (own > 0 ? [(own - 1) / Self.fanout] : []) + Array(first..<min(first + Self.fanout, peers.count))
        return positions.map { context.members[peers[$0]].record }
    }

    /// Returns the bytes that it took.
    @discardableResult
    func send(_ body: ConditionMessage.Body, to address: Address, context: ConditionContext, into effects: inout some EffectSink) -> Int {
        let bytes = ConditionMessage(from: actor, at: context.own.record.address, body).bytes(cluster: cluster)
        effects.send(bytes, to: address, as: .membership)
        return bytes.count
    }

    func checkInvariants() {
        precondition(entries.count <= max(1, limits.members), "conditions are within the bound of members")
        precondition(news.isEmpty || isNewsScheduled, "news of conditions has a time at which it goes on")
    }
}
