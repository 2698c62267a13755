import PatinaCore
import PatinaServices

/// What a question leads to, as long as nothing changes.
enum PreparedAnswer {
    case records(DNSAnswer)
    /// As many of these as there is room for, others each time.
    case crowd(PackedRecords)
    /// One of these names, another each time (RFC 2181, section 10.1), and what is known of it.
    case aliases([DNSName], ttl: UInt32)
}

/// Answers questions about services and hosts, as Consul does.
///
/// Belongs to one thread: it remembers what it found out, as long as that is true.
struct DNSZone {
    private struct Remembered {
        var service: String
        var view: ServiceView?
        var answer: PreparedAnswer
        /// The state of the catalogue in which it was true last.
        var version: UInt64
        /// Until then it is given without a look at what has changed.
        var isKeptUntil: Instant
    }

    private struct Question: Hashable {
        var name: DNSName
        var type: UInt16
    }

    /// Answers that are remembered. Beyond them it begins anew.
    private static let memory = 8_192
    /// An answer that takes longer to make than this is kept for nine times as long: of a service with so many instances that it is never
    /// the same for long others are not to wait.
    private static let quickAnswer: Duration = .milliseconds(5)
    private static let longestKeeping: Duration = .seconds(2)
    /// Aliases that are followed within our own names.
    private static let depth = 3
    /// Addresses that are given of a name to which another one leads.
    private static let addressesBehindName = 64
    /// Bytes of a note of a host. Longer ones, which hardly any answer has room for, are left out.
    private static let noteBytes = 16_384
    /// Of a host's notes beside its address.
    private static let additionalBytes = 256

    let settings: DNSSettings
    private let catalogue: ServiceCatalogue
    private let host: String
    private let domain: DNSName
    private let otherDomain: DNSName?
    private var remembered: [Question: Remembered] = [:]
    private var nodeEnds = NodeEnds()
    /// Seconds since 1970, for the serial number.
    private let clock: @Sendable () -> UInt32
    private let now: @Sendable () -> Instant

    /// - Parameters:
    ///   - host: this one, which names itself as the server of the domain.
    ///   - settings: whose domains are names, else nil is given.
    ///   - now: tells how long answers take to make.
    init?(
        _ catalogue: ServiceCatalogue, host: String, settings: DNSSettings, now: @escaping @Sendable () -> Instant,
        clock: @escaping @Sendable () -> UInt32
    ) {
        guard let domain = DNSName(settings.domain.lowercased()), domain != .root else { return nil }
        self.catalogue = catalogue
        self.host = host
        self.settings = settings
        self.domain = domain
        otherDomain = settings.otherDomain.flatMap { DNSName($0.lowercased()) }
        self.clock = clock
        self.now = now
    }

    /// The answer to a question; nil when the name is not ours, or a reverse one of an address that nobody here has.
    mutating func answer(_ name: DNSName, _ type: DNSType) -> PreparedAnswer? {
        let question = Question(name: name.folded, type: type.rawValue)
        let version = catalogue.version
        let known = remembered[question]
        if let known, known.version == version { return known.answer }
        let start = now()
        if let known {
            if start < known.isKeptUntil { return known.answer }
            if catalogue.service(known.service) === known.view {
                remembered[question]?.version = version
                return known.answer
            }
        }
        let answer = find(name, type, question, version)
        let end = now()
        // Unless it is one from before the service was gone.
        if end - start > Self.quickAnswer, remembered[question]?.version == version {
            remembered[question]?.isKeptUntil = end + min((end - start) * 9, Self.longestKeeping)
        }
        return answer
    }

    private mutating func find(_ name: DNSName, _ type: DNSType, _ question: Question, _ version: UInt64) -> PreparedAnswer? {
        let labels = name.labels
        let zone: DNSName
        var rest: [String]
        if labels.count >= 2, labels.last == "arpa", ["in-addr", "ip6"].contains(labels[labels.count - 2]) {
            return reverse(labels).map { .records($0) }
        } else if let inner = Self.inner(labels, domain) {
            (zone, rest) = (domain, inner)
        } else if let otherDomain, let inner = Self.inner(labels, otherDomain) {
            (zone, rest) = (otherDomain, inner)
        } else {
            return nil
        }
        switch type {
        case .axfr: return .records(DNSAnswer(code: .notImplemented))
        case .soa, .ns: return .records(servers(of: zone, type))
        default: break
        }
        let below = rest
        guard let place = rest.lastIndex(where: { Self.kinds.contains($0) || (type == .srv && $0.hasPrefix("_")) }) else {
            return .records(nothing(at: below, in: zone))
        }
        // `_web._tcp.consul` needs no `service`.
        let kind = Self.kinds.contains(rest[place]) ? rest[place] : "service"
        let suffix = rest[(place + 1)...]
        rest = Array(rest[..<(kind == rest[place] ? place : place + 1)])
        guard suffix.isEmpty || (suffix.count == 1 && suffix.first == settings.datacenter.lowercased()) else {
            return .records(nothing(in: zone))
        }
        switch kind {
        case "service" where !rest.isEmpty:
            let (service, tag) = Self.service(rest)
            // What is not there would fill the memory with whatever anybody makes up.
            guard let view = catalogue.service(service) else { return .records(nothing(at: below, in: zone)) }
            let answer = self.answer(name, service, tag, view, type, in: zone)
            if remembered.count >= Self.memory { remembered.removeAll(keepingCapacity: true) }
            remembered[question] = Remembered(service: service, view: view, answer: answer, version: version, isKeptUntil: .zero)
            return answer
        case "node" where !rest.isEmpty:
            return .records(node(rest.joined(separator: "."), type, in: zone) ?? nothing(at: below, in: zone))
        case "addr" where rest.count == 1: return .records(encodedAddress(rest[0], type) ?? nothing(in: zone))
        // No service has a virtual address here.
        case "virtual" where !rest.isEmpty: return .records(DNSAnswer())
        default: return .records(nothing(at: below, in: zone))
        }
    }

    private static let kinds: Set = ["service", "connect", "virtual", "ingress", "node", "query", "addr"]

    /// The labels below a domain; nil for names outside of it.
    private static func inner(_ labels: [String], _ domain: DNSName) -> [String]? {
        let suffix = domain.labels
        guard labels.count >= suffix.count, labels[(labels.count - suffix.count)...].elementsEqual(suffix) else { return nil }
        return Array(labels[..<(labels.count - suffix.count)])
    }

    /// `tag.name` or, as RFC 2782 has it, `_name._tag`, where `_tcp` is no tag.
    private static func service(_ labels: [String]) -> (name: String, tag: String?) {
        if labels.count == 2, labels[0].hasPrefix("_"), labels[1].hasPrefix("_") {
            let tag = String(labels[1].dropFirst())
            return (String(labels[0].dropFirst()), tag == "tcp" || tag.isEmpty ? nil : tag)
        }
        return (labels[labels.count - 1], labels.count == 1 ? nil : labels.dropLast().joined(separator: "."))
    }

    // MARK: Services

    private func answer(
        _ name: DNSName, _ service: String, _ tag: String?, _ view: ServiceView, _ type: DNSType, in zone: DNSName
    ) -> PreparedAnswer {
        func healthy(_ isWanted: (String) -> Bool) -> [ServiceView.Instance] {
            view.instances.filter { instance in
                guard instance.health < (settings.onlyPassing ? .warning : .critical) else { return false }
                return tag == nil || instance.service.tags.contains { isWanted($0.lowercased()) }
            }
        }
        let instances = healthy { $0 == tag }
        guard !instances.isEmpty else {
            // A tag with dots in it is several labels.
            let isPart = tag.map { tag in !healthy { $0.hasSuffix("." + tag) }.isEmpty } ?? false
            return .records(isPart ? noRecords(in: zone) : nothing(in: zone))
        }
        let ttl = settings.ttl(of: service)
        var answer = DNSAnswer(isShuffled: true)
        switch type {
        case .srv: addServices(instances, ttl, in: zone, to: &answer)
        case .a, .aaaa, .any, .txt:
            let aliases = addAddresses(instances, type, ttl, in: zone, to: &answer)
            if answer.answers.isEmpty, !aliases.isEmpty { return .aliases(aliases, ttl: ttl) }
        default: break
        }
        if answer.answers.isEmpty { answer.authority = [authority(of: zone)] }
        return PackedRecords(answer, to: name).map { .crowd($0) } ?? .records(answer)
    }

    /// - Returns: the names that instances have in place of an address.
    private func addAddresses(
        _ instances: [ServiceView.Instance], _ type: DNSType, _ ttl: UInt32, in zone: DNSName, to answer: inout DNSAnswer
    ) -> [DNSName] {
        var aliases: [DNSName] = []
        var (knownAliases, known) = (Set<DNSName>(), Set<DNSRecord>())
        var hasAddress = false
        for instance in instances {
            var address = instance.address
            // A service that is said to be where it is.
            if case .hostName(let name) = address, Self.isItself(name, instance.service.name, zone) {
                address = ServiceAddress(instance.node.address)
            }
            switch address {
            case .ip(let address):
                hasAddress = true
                let record = DNSRecord(ttl: ttl, content: .address(address))
                if type == .any || type == .txt || record.type == type, known.insert(record).inserted { answer.answers.append(record) }
            case .hostName(let text): if let name = DNSName(text), knownAliases.insert(name).inserted { aliases.append(name) }
            case .unknown: break
            }
        }
        // A name that has an alias has nothing else (RFC 1034, 3.6.2), whichever type is asked for.
        return hasAddress ? [] : aliases
    }

    private static func isItself(_ name: String, _ service: String, _ zone: DNSName) -> Bool {
        DNSName(name)?.folded == DNSName(labels: [service.lowercased(), "service"], above: zone)
    }

    private func addServices(
        _ instances: [ServiceView.Instance], _ ttl: UInt32, in zone: DNSName, to answer: inout DNSAnswer
    ) {
        struct Place: Hashable {
            var node: String
            var address: ServiceAddress
            var port: Int64
        }
        var known = Set<Place>(minimumCapacity: instances.count)
        // Many instances run on one host.
        var hosts: [String: (name: DNSName?, notes: [DNSRecord])] = [:]
        for instance in instances {
            let (service, node) = (instance.service, instance.node)
            guard known.insert(Place(node: node.name, address: instance.address, port: service.port)).inserted else { continue }
            let host: (name: DNSName?, notes: [DNSRecord])
            if let known = hosts[node.name] {
                host = known
            } else {
                let name = name(of: node.name, in: zone)
                host = (name, name.map { Self.additional(meta(node, owner: $0, ttl)) } ?? [])
                hosts[node.name] = host
            }
            guard let target = target(of: instance, on: host.name, in: zone) else { continue }
            answer.answers.append(
                DNSRecord(
                    ttl: ttl, content: .service(priority: 1, weight: 1, port: UInt16(clamping: service.port), target: target)))
            var next: [DNSRecord] = []
            switch instance.address {
            case .ip(let address): next.append(DNSRecord(owner: target, ttl: ttl, content: .address(address)))
            case .hostName: if owns(target) || !settings.resolvers.isEmpty { answer.leadsToNames = true }
            case .unknown: break
            }
            answer.additional.append(next + host.notes)
        }
    }

    /// The name under which clients find the address of an instance; nil when it has none.
    private func target(of instance: ServiceView.Instance, on host: DNSName?, in zone: DNSName) -> DNSName? {
        switch instance.address {
        case .ip(let address):
            if instance.service.address.isEmpty { return host }
            let digits = address.ipv4.map { Self.digits(UInt64($0), 8) } ?? Self.digits(address.high, 16) + Self.digits(address.low, 16)
            return DNSName(labels: [digits, "addr", settings.datacenter], above: zone)
        case .hostName(let name): return DNSName(name)
        case .unknown: return nil
        }
    }

    private static func digits(_ number: UInt64, _ count: Int) -> String {
        let text = String(number, radix: 16)
        return String(repeating: "0", count: count - text.utf8.count) + text
    }

    // MARK: Names behind names

    /// Whether it is for us to say what a name leads to.
    func owns(_ name: DNSName) -> Bool {
        let labels = name.labels
        return Self.inner(labels, domain) != nil || otherDomain.map { Self.inner(labels, $0) != nil } == true
    }

    /// The addresses of one of our own names, of many some, and the aliases on the way to them; nil for names of others.
    mutating func addresses(of name: DNSName, ttl: UInt32, _ random: inout Random, depth: Int = 0) -> [DNSRecord]? {
        guard owns(name) else { return nil }
        guard depth < Self.depth, let found = answer(name, .any) else { return [] }
        var contents: [DNSRecord.Content]
        switch found {
        case .crowd(let crowd): contents = crowd.addresses(atMost: Self.addressesBehindName, &random).map { .address($0) }
        case .aliases(let names, _): contents = [.alias(names[random.below(names.count)])]
        case .records(let answer): contents = answer.answers.filter { [.a, .aaaa, .cname].contains($0.type) }.map(\.content)
        }
        let records = contents.map { DNSRecord(owner: name, ttl: ttl, content: $0) }
        guard case .alias(let next)? = contents.last else { return records }
        return records + (addresses(of: next, ttl: ttl, &random, depth: depth + 1) ?? [])
    }

    // MARK: Hosts

    private func name(of node: String, in zone: DNSName) -> DNSName? {
        DNSName(labels: node.split(separator: ".").map(String.init) + ["node", settings.datacenter], above: zone)
    }

    /// Nil when there is no such host.
    private func node(_ name: String, _ type: DNSType, in zone: DNSName) -> DNSAnswer? {
        guard let node = catalogue.node(name) else { return nil }
        var answer = DNSAnswer()
        let texts = meta(node, owner: nil, settings.nodeTTL)
        if type == .txt || type == .any { answer.answers = texts }
        guard type != .txt else { return answer }
        switch ServiceAddress(node.address) {
        case .ip(let address):
            let record = DNSRecord(ttl: settings.nodeTTL, content: .address(address))
            if type == .any || record.type == type { answer.answers.insert(record, at: 0) }
        case .hostName(let text):
            if let alias = DNSName(text), type == .a || type == .aaaa || type == .any {
                answer.answers.append(DNSRecord(ttl: settings.nodeTTL, content: .alias(alias)))
            }
        case .unknown: break
        }
        let notes = Self.additional(texts)
        if type != .any, !notes.isEmpty { answer.additional = [notes] }
        return answer
    }

    /// Notes that an answer may have besides what was asked for: long ones would leave no room for that. Who asks for them has them all.
    private static func additional(_ notes: [DNSRecord]) -> [DNSRecord] {
        let bytes = notes.reduce(0) { sum, note in if case .text(let text) = note.content { sum + text.count } else { sum } }
        return bytes <= additionalBytes ? notes : []
    }

    /// `key=value`, or the value alone of keys that say so.
    private func meta(_ node: ServiceNode, owner: DNSName?, _ ttl: UInt32) -> [DNSRecord] {
        node.meta.compactMap { entry in
            let text = Array((entry.key.lowercased().hasPrefix("rfc1035-") ? "" : Self.quoted(entry.key) + "=").utf8) + entry.value.utf8
            return text.count > Self.noteBytes ? nil : DNSRecord(owner: owner, ttl: ttl, content: .text(text))
        }
    }

    /// A name as it stands before the equals sign: that sign, the quote itself, and blanks at the ends are quoted (RFC 1464).
    static func quoted(_ key: String) -> String {
        let blanks: Set<Character> = [" ", "\t"]
        let start = key.prefix { blanks.contains($0) }.count
        let end = key.count - key.reversed().prefix { blanks.contains($0) }.count
        return key.enumerated().reduce(into: "") { text, next in
            if next.element == "=" || next.element == "`" || next.offset < start || next.offset >= end { text.append("`") }
            text.append(next.element)
        }
    }

    /// The address that stands in a name as hexadecimal digits.
    private func encodedAddress(_ digits: String, _ type: DNSType) -> DNSAnswer? {
        let address: Address
        switch digits.utf8.count {
        case 8:
            guard let bits = UInt32(digits, radix: 16) else { return nil }
            address = Address(ipv4: bits, port: 0)
        case 32:
            guard let high = UInt64(digits.prefix(16), radix: 16), let low = UInt64(digits.suffix(16), radix: 16) else { return nil }
            address = Address(high: high, low: low, port: 0)
        default: return nil
        }
        let record = DNSRecord(ttl: settings.nodeTTL, content: .address(address))
        if type == .any || record.type == type { return DNSAnswer(answers: [record]) }
        return DNSAnswer(additional: [[record]])
    }

    // MARK: The zone itself

    private func reverse(_ labels: [String]) -> DNSAnswer? {
        guard let address = Self.address(reversed: labels) else { return nil }
        let name: DNSName?
        switch catalogue.owner(of: address) {
        case .node(let node): name = self.name(of: node, in: domain)
        case .service(let service): name = DNSName(labels: [service, "service", settings.datacenter], above: domain)
        case nil: name = nil
        }
        return name.map { DNSAnswer(answers: [DNSRecord(ttl: 0, content: .pointer($0))]) }
    }

    private static func address(reversed labels: [String]) -> Address? {
        let parts = labels.dropLast(2).reversed()
        if labels[labels.count - 2] == "in-addr" { return Address(parts.joined(separator: ".") + ":0") }
        let digits = parts.joined()
        guard parts.count == 32, digits.utf8.count == 32, let high = UInt64(digits.prefix(16), radix: 16),
            let low = UInt64(digits.suffix(16), radix: 16)
        else { return nil }
        return Address(high: high, low: low, port: 0)
    }

    /// The answer for a name without records. One that has others below it is there all the same (RFC 8020): resolvers that ask for one
    /// label after the other look no further below one that is not.
    ///
    /// - Parameter labels: of the name, below the domain.
    private mutating func nothing(at labels: [String], in zone: DNSName) -> DNSAnswer {
        hasNamesBelow(labels) ? noRecords(in: zone) : nothing(in: zone)
    }

    private mutating func hasNamesBelow(_ labels: [String]) -> Bool {
        var labels = labels
        if labels.last == settings.datacenter.lowercased() { labels.removeLast() }
        guard let kind = labels.popLast() else { return true }
        // `_web._tcp.consul`, and with `service` the same for each tag.
        guard !labels.isEmpty else { return ["service", "node", "addr", "virtual"].contains(kind) || kind.hasPrefix("_") }
        switch kind {
        case "service": return labels.count == 1 && labels[0].hasPrefix("_")
        case "node": return nodeEnds.contain(labels.joined(separator: "."), catalogue)
        default: return false
        }
    }

    private func noRecords(in zone: DNSName) -> DNSAnswer { DNSAnswer(authority: [authority(of: zone)]) }

    private func nothing(in zone: DNSName) -> DNSAnswer { DNSAnswer(code: .noSuchName, authority: [authority(of: zone)]) }

    private func authority(of zone: DNSName) -> DNSRecord {
        let server = DNSName(labels: ["ns"], above: zone) ?? zone
        let mailbox = DNSName(labels: ["hostmaster"], above: zone) ?? zone
        let authority = ZoneAuthority(server: server, mailbox: mailbox, serial: clock(), times: settings.zoneTimes)
        return DNSRecord(owner: zone, ttl: settings.zoneTimes.minimum, content: .authority(authority))
    }

    private func servers(of zone: DNSName, _ type: DNSType) -> DNSAnswer {
        var (servers, addresses): ([DNSRecord], [DNSRecord]) = ([], [])
        if let name = name(of: host, in: zone) {
            servers.append(DNSRecord(owner: zone, ttl: settings.nodeTTL, content: .nameServer(name)))
            if let node = catalogue.node(host), case .ip(let address) = ServiceAddress(node.address) {
                addresses.append(DNSRecord(owner: name, ttl: settings.nodeTTL, content: .address(address)))
            }
        }
        guard type == .soa else { return DNSAnswer(answers: servers, additional: [addresses]) }
        return DNSAnswer(answers: [authority(of: zone)], authority: servers, additional: [addresses])
    }
}
