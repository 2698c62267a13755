/// Encodes a DNS response within the client's size limit. It follows Consul's truncation rules, on which Consul's clients rely.
struct DNSReply {
    /// UDP or TCP.
    enum Transport: Sendable { case datagram, stream }

    struct Rules: Sendable {
        /// The maximum number of answers for a client without EDNS.
        var plainAnswers = 3
        /// Set the TC flag on truncated responses, so that clients retry over TCP.
        var marksCut = false
        /// The server forwards queries for other domains.
        var offersRecursion = false
    }

    /// The maximum message size over TCP.
    private static let streamLimit = 65_535
    /// The UDP size that every client accepts.
    private static let plainLimit = 512
    /// Consul leaves this many bytes free in a response without an OPT record.
    private static let margin = 7
    /// The cap on a client's advertised size. Larger datagrams are lost too often.
    private static let datagramLimit = 4_096

    let query: DNSQuery
    let answer: DNSAnswer
    let rules: Rules

    /// - Parameter answer: its records in the order in which they are to be sent.
    init(to query: DNSQuery, _ answer: DNSAnswer, _ rules: Rules) {
        self.query = query
        self.answer = answer
        self.rules = rules
    }

    /// Whether the response is limited to the classic 512 bytes.
    static func isPlain(_ query: DNSQuery, over transport: Transport) -> Bool {
        transport == .datagram && Int(query.edns?.size ?? 0) <= plainLimit
    }

    /// The maximum size of the response, including its OPT record.
    static func limit(of query: DNSQuery, over transport: Transport) -> Int {
        switch transport {
        case .stream: streamLimit
        case .datagram: query.edns.map { max(plainLimit, min(Int($0.size), datagramLimit)) } ?? plainLimit - margin
        }
    }

    func bytes(over transport: Transport) -> [UInt8] {
        let limit = Self.limit(of: query, over: transport)
        var count = answer.answers.count
        let all = max(count, answer.total ?? 0)
        if Self.isPlain(query, over: transport), all > rules.plainAnswers {
            // As in Consul, a response that was cut by count must fit without name compression.
            count = fittingPlainly(min(count, rules.plainAnswers), limit)
        } else {
            let most = most(in: limit)
            if most == all {
                let whole = write(count, isCut: false)
                if whole.count <= limit { return whole }
            }
            count = fitting(most, limit)
        }
        let cut = write(count, isCut: true)
        // If not even one answer fits, the client must retry over TCP.
        return cut.count <= limit ? cut : write(0, isCut: true, isBare: true)
    }

    /// An upper bound on the number of answers that fit, to avoid encoding the rest.
    private func most(in limit: Int) -> Int {
        var size = 0
        for (place, record) in answer.answers.enumerated() {
            size += record.leastLength
            if size > limit { return max(1, place) }
        }
        return answer.answers.count
    }

    /// How many of the first `count` answers fit; at least one.
    private func fitting(_ count: Int, _ limit: Int) -> Int {
        func size(_ count: Int) -> Int { write(count, isCut: true).count }
        guard count > 1 else { return count }
        var (fits, fails) = ((count: 1, size: size(1)), (count: count, size: size(count)))
        guard fails.size > limit, fits.size < limit else { return fails.size <= limit ? count : 1 }
        // The size grows almost linearly, so interpolation converges quickly. Alternating with bisection bounds the worst case.
        var halves = false
        while fails.count - fits.count > 1 {
            let share = (fails.count - fits.count) * (limit - fits.size) / max(1, fails.size - fits.size)
            let middle = halves ? (fits.count + fails.count) / 2 : min(max(fits.count + share, fits.count + 1), fails.count - 1)
            let found = (count: middle, size: size(middle))
            if found.size <= limit { fits = found } else { fails = found }
            halves.toggle()
        }
        return fits.count
    }

    /// Like `fitting`, but without name compression.
    private func fittingPlainly(_ count: Int, _ limit: Int) -> Int {
        var size = 12 + query.name.bytes.count + 4 + (query.edns.map(DNSWriter.length) ?? 0)
        for place in 0..<count {
            size += answer.answers[place].plainLength(query.name)
            if answer.additional.count > place { for record in answer.additional[place] { size += record.plainLength(query.name) } }
            if size > limit { return max(1, place) }
        }
        return count
    }

    private func write(_ count: Int, isCut: Bool, isBare: Bool = false) -> [UInt8] {
        let answers = answer.answers.prefix(count)
        var additional: [DNSRecord] = []
        if !isBare {
            let groups = answer.additional.count > answer.answers.count ? answer.additional[...] : answer.additional.prefix(count)
            additional = groups.flatMap(\.self)
        }
        if isCut {
            var known = Set<DNSRecord>()
            additional = additional.filter { known.insert($0).inserted }
        }
        let authority = isCut ? [] : answer.authority
        var writer = DNSWriter()
        let flags = Self.flags(
            query, answer.code, isAuthoritative: answer.isAuthoritative, isCut: isBare || (isCut && rules.marksCut), rules)
        writer.header(
            id: query.id, flags: flags, questions: 1, answers: answers.count,
            authority: authority.count, additional: 0)
        writer.question(query.name, query.type.rawValue, query.recordClass)
        for record in answers { writer.record(record, question: query.name) }
        for record in authority { writer.record(record, question: query.name) }
        for record in additional { writer.record(record, question: query.name) }
        var edns = query.edns
        edns?.isScoped = answer.isForClient
        writer.end(additional: additional.count, edns, answer.code)
        return writer.bytes
    }

    static func flags(_ query: DNSQuery, _ code: DNSCode, isAuthoritative: Bool, isCut: Bool, _ rules: Rules) -> UInt16 {
        var flags = 0x8000 | UInt16(query.operation) << 11 | UInt16(code.rawValue & 15)
        if isAuthoritative { flags |= 0x0400 }
        if isCut { flags |= 0x0200 }
        if query.operation == 0 { flags |= query.flags & 0x0110 }
        // Consul sets "recursion available" when it fails a reverse lookup.
        if rules.offersRecursion || code == .failure { flags |= 0x0080 }
        return flags
    }

    /// The header-only response to a query that cannot be parsed.
    static func refusal(_ code: DNSCode, id: UInt16, flags: UInt16) -> [UInt8] {
        var writer = DNSWriter()
        writer.header(id: id, flags: 0x8000 | flags & 0x7900 | UInt16(code.rawValue), questions: 0, answers: 0, authority: 0, additional: 0)
        return writer.bytes
    }

    /// A truncated response that makes the client retry over TCP. It is no larger than the query, so it cannot amplify traffic.
    static func askingAgain(_ query: DNSQuery) -> [UInt8] {
        DNSReply(to: query, DNSAnswer(isAuthoritative: false), Rules()).write(0, isCut: true, isBare: true)
    }
}
