import PatinaCore

/// Turns DNS queries into responses for both UDP and TCP, from the zone or from upstream resolvers. It is confined to one event loop.
final class DNSResponder {
    /// Receives a response, and its query if that could be parsed.
    typealias Sender = (_ answer: [UInt8], _ query: DNSQuery?) -> Void

    /// The maximum number of upstream lookups for one response.
    private static let foreignLimit = 4

    private var zone: DNSZone
    private let resolvers: ResolverPool?
    private var random: Random
    private let rules: DNSReply.Rules
    private let isReady: () -> Bool

    /// - Parameters:
    ///   - seed: makes the sampling of records reproducible; nil for a random seed.
    ///   - isReady: whether the catalog can answer. Other domains are forwarded regardless, because joining may depend on them.
    init(_ zone: DNSZone, _ resolvers: ResolverPool?, seed: UInt64? = nil, isReady: @escaping () -> Bool) {
        self.zone = zone
        self.resolvers = resolvers
        self.isReady = isReady
        var system = SystemRandomNumberGenerator()
        // The system generator would make a system call per response, which costs more than the response itself.
        random = Random(seed: seed ?? system.next())
        rules = DNSReply.Rules(
            plainAnswers: zone.settings.answerLimit, marksCut: zone.settings.marksCut, offersRecursion: resolvers != nil)
    }

    /// Passes the response to `send`, now or later. Packets that are not queries get none.
    func answer(_ packet: UnsafeRawBufferPointer, over transport: DNSReply.Transport, from client: Address? = nil, _ send: @escaping Sender)
    {
        let query: DNSQuery
        do throws(DNSQuery.Fault) {
            query = try DNSQuery(packet)
        } catch {
            if case .refused(let code, let id, let flags) = error { send(DNSReply.refusal(code, id: id, flags: flags), nil) }
            return
        }
        func reply(_ answer: DNSAnswer) { send(DNSReply(to: query, answer, rules).bytes(over: transport), query) }
        if let code = query.refusal { return reply(DNSAnswer(code: code, isAuthoritative: false)) }
        if !isReady(), zone.owns(query.name) || query.name.labels.last == "arpa" {
            return reply(DNSAnswer(code: .failure, isAuthoritative: false))
        }
        switch zone.answer(query.name, query.type, from: query.subnetAddress ?? client) {
        case .packed(let packed):
            switch packed.answer(to: query, rules, over: transport, addressLimit: zone.settings.addressLimit, &random) {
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

    /// Takes a random sample of an unordered answer.
    ///
    /// - Parameters:
    ///   - limit: the maximum number of records; more would be truncated anyway.
    ///   - bytes: the maximum size; sampling stops at the first record that exceeds it.
    private func drawn(_ answer: DNSAnswer, atMost limit: Int, bytes: Int) -> DNSAnswer {
        let all = answer.answers.count
        guard all > 1, answer.isShuffled else { return answer }
        var drawn = answer
        drawn.total = all
        drawn.answers = []
        drawn.additional = []
        // A sparse Fisher-Yates shuffle, which touches only the sampled records.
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

    // MARK: Resolving aliases

    /// Resolves the answer's CNAME and SRV targets, first in the zone and then upstream.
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

    /// Resolves the names upstream, one at a time.
    private func ask(
        for names: ArraySlice<(place: Int, name: DNSName)>, _ answer: DNSAnswer, _ query: DNSQuery,
        _ done: @escaping (DNSAnswer) -> Void
    ) {
        guard let resolvers, let next = names.first else { return done(answer) }
        resolvers.resolve(next.name, query.type == .aaaa ? .aaaa : .a) { [self] records in
            var answer = answer
            let ttl = answer.answers.first?.ttl ?? 0
            answer.add(records.map { DNSRecord(owner: $0.owner, ttl: ttl, content: $0.content) }, behind: next.place)
            ask(for: names.dropFirst(), answer, query, done)
        }
    }
}

extension DNSAnswer {
    /// The targets that have no address yet, with the indexes of their records.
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

    /// The addresses of an SRV target go in the additional section, and those of a CNAME target in the answer section.
    fileprivate mutating func add(_ records: [DNSRecord], behind place: Int) {
        if leadsToNames { additional[place] = records + additional[place] } else { answers += records }
    }
}
