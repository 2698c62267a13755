import PatinaCore

/// Answers queries, whatever they came over. Belongs to one event loop.
final class DNSResponder {
    /// Takes an answer, and the query that it is for, where that could be read.
    typealias Sender = (_ answer: [UInt8], _ query: DNSQuery?) -> Void

    /// Names of others that are asked for to complete one answer.
    private static let foreignLimit = 4

    private var zone: DNSZone
    private let resolvers: ResolverPool?
    private var random: Random
    private let rules: DNSReply.Rules
    private let isReady: () -> Bool

    /// - Parameters:
    ///   - seed: decides what is drawn of many; nil: something else each time.
    ///   - isReady: whether the zone knows anything yet.
    init(_ zone: DNSZone, _ resolvers: ResolverPool?, seed: UInt64? = nil, isReady: @escaping () -> Bool) {
        self.zone = zone
        self.resolvers = resolvers
        self.isReady = isReady
        var system = SystemRandomNumberGenerator()
        // The system's own would be asked for each answer, which takes longer than the answer.
        random = Random(seed: seed ?? system.next())
        rules = DNSReply.Rules(
            plainAnswers: zone.settings.answerLimit, marksCut: zone.settings.marksCut, offersRecursion: resolvers != nil)
    }

    /// Gives the answer to `send`, now or later; never, when there is none.
    func answer(_ packet: UnsafeRawBufferPointer, over transport: DNSReply.Transport, _ send: @escaping Sender) {
        let query: DNSQuery
        do throws(DNSQuery.Fault) {
            query = try DNSQuery(packet)
        } catch {
            if case .refused(let code, let id, let flags) = error { send(DNSReply.refusal(code, id: id, flags: flags), nil) }
            return
        }
        func reply(_ answer: DNSAnswer) { send(DNSReply(to: query, answer, rules).bytes(over: transport), query) }
        if let code = query.refusal { return reply(DNSAnswer(code: code, isAuthoritative: false)) }
        guard isReady() else { return reply(DNSAnswer(code: .failure, isAuthoritative: false)) }
        switch zone.answer(query.name, query.type) {
        case .crowd(let crowd):
            switch crowd.answer(to: query, rules, over: transport, addressLimit: zone.settings.addressLimit, &random) {
            case .message(let bytes): send(bytes, query)
            case .records(let answer): complete(answer, query, reply)
            }
        case .records(let answer):
            let most = DNSReply.isPlain(query, over: transport) ? rules.plainAnswers : .max
            complete(drawn(answer, atMost: most, bytes: DNSReply.limit(of: query, over: transport)), query, reply)
        case .aliases(let names, let ttl):
            complete(DNSAnswer(answers: [DNSRecord(ttl: ttl, content: .alias(names[random.below(names.count)]))]), query, reply)
        case nil:
            let isReverse = query.name.labels.last == "arpa"
            let refusal = DNSAnswer(code: isReverse || resolvers != nil ? .failure : .refused, isAuthoritative: false)
            guard let resolvers else { return reply(refusal) }
            resolvers.ask(Array(packet), over: transport) { found in if let found { send(found, query) } else { reply(refusal) } }
        }
    }

    /// Of answers whose order says nothing others each time, and no more than are wanted.
    ///
    /// - Parameters:
    ///   - limit: of answers: beyond it they would be cut anyway.
    ///   - bytes: of them all: so are those behind the first that cannot fit.
    private func drawn(_ answer: DNSAnswer, atMost limit: Int, bytes: Int) -> DNSAnswer {
        let all = answer.answers.count
        guard all > 1, answer.isShuffled else { return answer }
        var drawn = answer
        drawn.total = all
        drawn.answers = []
        drawn.additional = []
        // Of many only those are touched that are drawn.
        var (moved, size) = ([:] as [Int: Int], 0)
        for place in 0..<min(all, limit) where size <= bytes {
            let other = place + random.below(all - place)
            let next = moved[other] ?? other
            moved[other] = moved[place] ?? place
            drawn.answers.append(answer.answers[next])
            drawn.additional.append(answer.additional.count == all ? answer.additional[next] : [])
            size += answer.answers[next].leastLength
        }
        return drawn
    }

    // MARK: Names behind names

    /// Adds what is known here of the names that an answer leads to, then what others say of theirs.
    private func complete(_ answer: DNSAnswer, _ query: DNSQuery, _ done: @escaping (DNSAnswer) -> Void) {
        var answer = answer
        let ttl = answer.answers.first?.ttl ?? 0
        for (place, name) in answer.openNames {
            if let found = zone.addresses(of: name, ttl: ttl, &random) { answer.add(found, behind: place) }
        }
        var foreign: [(place: Int, name: DNSName)] = []
        if resolvers != nil {
            for open in answer.openNames where foreign.count < Self.foreignLimit {
                if !zone.owns(open.name), !foreign.contains(where: { $0.name == open.name }) { foreign.append(open) }
            }
        }
        ask(for: foreign[...], answer, query, done)
    }

    /// Asks for one after the other.
    private func ask(
        for names: ArraySlice<(place: Int, name: DNSName)>, _ answer: DNSAnswer, _ query: DNSQuery,
        _ done: @escaping (DNSAnswer) -> Void
    ) {
        guard let resolvers, let next = names.first else { return done(answer) }
        resolvers.look(up: next.name, query.type == .aaaa ? .aaaa : .a) { [self] records in
            var answer = answer
            let ttl = answer.answers.first?.ttl ?? 0
            answer.add(records.map { DNSRecord(owner: $0.owner, ttl: ttl, content: $0.content) }, behind: next.place)
            ask(for: names.dropFirst(), answer, query, done)
        }
    }
}

extension DNSAnswer {
    /// The names without an address that its records lead to, with the places of those records.
    fileprivate var openNames: [(place: Int, name: DNSName)] {
        if leadsToNames {
            return answers.indices.compactMap { place in
                guard case .service(_, _, _, let target) = answers[place].content else { return nil }
                return additional[place].contains { $0.type != .txt } ? nil : (place, target)
            }
        }
        if case .alias(let name)? = answers.last?.content { return [(answers.count - 1, name)] }
        return []
    }

    /// Of a service record it is what a client needs next; of an alias it is a part of the answer.
    fileprivate mutating func add(_ records: [DNSRecord], behind place: Int) {
        if leadsToNames { additional[place] = records + additional[place] } else { answers += records }
    }
}
