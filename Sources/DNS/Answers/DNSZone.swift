import PatinaCore
import PatinaServices

/// The cacheable result of a DNS lookup, before it is shuffled and cut to size for a client.
enum PreparedAnswer {
    case records(DNSAnswer)
    /// A random selection of as many records as fit.
    case packed(PackedRecords)
    /// A CNAME to one of these names, chosen at random (RFC 2181, section 10.1), followed by its addresses.
    case aliases([DNSName], ttl: UInt32)
}

/// The authoritative DNS zone for services and hosts, with Consul's names and behavior.
///
/// It caches its results until the catalog changes, and is confined to one thread.
struct DNSZone {
    private struct Remembered {
        var service: String
        var view: ServiceView?
        var answer: PreparedAnswer
        /// The latest catalog version for which it is known to be valid.
        var version: UInt64
        /// Until this time, the cached answer is served even if the catalog has changed.
        var isKeptUntil: Instant
    }

    private struct Question: Hashable {
        var name: DNSName
        var type: UInt16
    }

    /// The maximum number of cached answers. The cache is cleared when it is full.
    private static let memory = 8_192
    /// An answer that takes longer than this to build is cached for nine times its build time. Otherwise a huge, constantly changing
    /// service would delay all other queries.
    private static let quickAnswer: Duration = .milliseconds(5)
    private static let longestKeeping: Duration = .seconds(2)
    /// The maximum length of a CNAME chain within the zone.
    private static let depth = 3
    /// The maximum number of addresses returned for a CNAME or SRV target.
    private static let addressesBehindName = 64
    /// The maximum size of a TXT record of host metadata. Larger ones would rarely fit and are omitted.
    private static let noteBytes = 16_384
    /// The maximum size of host metadata in the additional section.
    private static let additionalBytes = 256

    let settings: DNSSettings
    let catalogue: ServiceCatalogue
    let host: String
    private let domain: DNSName
    private let otherDomain: DNSName?
    private var remembered: [Question: Remembered] = [:]
    private var hostSuffixes = HostNameSuffixes()
    /// Seconds since 1970, for the serial number.
    private let clock: @Sendable () -> UInt32
    private let now: @Sendable () -> Instant

    /// Returns nil if the domain is not a valid name.
    ///
    /// - Parameters:
    ///   - host: the name of this host, which is reported as the zone's name server.
    ///   - now: the clock that measures how long answers take to build.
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

    /// Looks up a name. Returns nil if it is outside the zone, or a reverse lookup of an unknown address.
    ///
    /// A node whose copy is out of date gives the answers that it has, and does not deny a name.
    mutating func answer(_ name: DNSName, _ type: DNSType, from client: Address? = nil) -> PreparedAnswer? {
        let answer = cachedAnswer(name, type, from: client)
        guard case .records(let records) = answer, records.code == .noSuchName, !catalogue.availability.mayAnswerEmpty else {
            return answer
        }
        return .records(DNSAnswer(code: .failure, isAuthoritative: false))
    }

    private mutating func cachedAnswer(_ name: DNSName, _ type: DNSType, from client: Address?) -> PreparedAnswer? {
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
        let answer = find(name, type, question, version, client)
        let end = now()
        // The version check skips a stale entry of a service that no longer exists.
        if end - start > Self.quickAnswer, remembered[question]?.version == version {
            remembered[question]?.isKeptUntil = end + min((end - start) * 9, Self.longestKeeping)
        }
        return answer
    }

    private mutating func find(_ name: DNSName, _ type: DNSType, _ question: Question, _ version: UInt64, _ client: Address?)
        -> PreparedAnswer?
    {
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
        // Any other label in place of the datacenter selects a region.
        let region = suffix.first == settings.datacenter.lowercased() ? nil : suffix.first
        guard suffix.count <= 1, region == nil || kind == "service" || kind == "node" else { return .records(nothing(in: zone)) }
        switch kind {
        case "service" where !rest.isEmpty:
            let (service, tag) = Self.service(rest)
            // Negative answers are not cached, or made-up names could fill the cache.
            guard let view = catalogue.service(service) else { return .records(nothing(at: below, in: zone)) }
            let answer = self.answer(name, service, tag, region, view, type, in: zone)
            if remembered.count >= Self.memory { remembered.removeAll(keepingCapacity: true) }
            remembered[question] = Remembered(service: service, view: view, answer: answer, version: version, isKeptUntil: .zero)
            return answer
        case "node" where !rest.isEmpty:
            return .records(node(rest.joined(separator: "."), region, type, in: zone) ?? nothing(at: below, in: zone))
        case "query": return preparedQuery(rest, type, from: client, in: zone)
        case "addr" where rest.count == 1: return .records(encodedAddress(rest[0], type) ?? nothing(in: zone))
        // Patina assigns no virtual addresses.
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

    /// Parses `tag.name`, or `_name._tag` (RFC 2782), where `_tcp` means no tag.
    private static func service(_ labels: [String]) -> (name: String, tag: String?) {
        if labels.count == 2, labels[0].hasPrefix("_"), labels[1].hasPrefix("_") {
            let tag = String(labels[1].dropFirst())
            return (String(labels[0].dropFirst()), tag == "tcp" || tag.isEmpty ? nil : tag)
        }
        return (labels[labels.count - 1], labels.count == 1 ? nil : labels.dropLast().joined(separator: "."))
    }

    // MARK: Services

    private func answer(
        _ name: DNSName, _ service: String, _ tag: String?, _ region: String?, _ view: ServiceView, _ type: DNSType, in zone: DNSName
    ) -> PreparedAnswer {
        func healthy(_ isWanted: (String) -> Bool) -> [ServiceView.Instance]? {
            let worst: ServiceHealth = settings.onlyPassing ? .passing : .warning
            let found = view.instances(upTo: worst) { instance in
                region.map(instance.node.isIn) != false && (tag == nil || instance.service.tags.contains { isWanted($0.lowercased()) })
            }?.filter { $0.health <= worst }
            return region != nil && found?.isEmpty == true && view.lacksRegions ? nil : found
        }
        guard let instances = healthy({ $0 === tag }) else { return .records(DNSAnswer(code: .failure, isAuthoritative: false)) }
        guard !instances.isEmpty else {
            // A tag that contains dots spans several labels, so this name may be a suffix of one.
            let isPart = tag.map { tag in healthy { $0.hasSuffix("." + tag) }?.isEmpty != true } ?? false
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
        return PackedRecords(answer, to: name).map { .packed($0) } ?? .records(answer)
    }

    /// - Returns: the host names of instances that have no IP address.
    func addAddresses(
        _ instances: [ServiceView.Instance], _ type: DNSType, _ ttl: UInt32, in zone: DNSName, to answer: inout DNSAnswer
    ) -> [DNSName] {
        var aliases: [DNSName] = []
        var (knownAliases, known) = (Set<DNSName>(), Set<DNSRecord>())
        var hasAddress = false
        for instance in instances {
            var address = instance.address
            // The address is the service's own DNS name, which would be a loop.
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
        // A name with a CNAME can have no other records (RFC 1034, 3.6.2), whichever type was requested.
        return hasAddress ? [] : aliases
    }

    private static func isItself(_ name: String, _ service: String, _ zone: DNSName) -> Bool {
        DNSName(name)?.folded == DNSName(labels: [service.lowercased(), "service"], above: zone)
    }

    func addServices(
        _ instances: [ServiceView.Instance], _ ttl: UInt32, in zone: DNSName, to answer: inout DNSAnswer
    ) {
        struct Place: Hashable {
            @Bytewise var node: String
            var address: ServiceAddress
            var port: Int64
        }
        var known = Set<Place>(minimumCapacity: instances.count)
        // Cached per host, because many instances share one.
        var hosts: BytewiseDictionary<(name: DNSName?, notes: [DNSRecord])> = [:]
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
                    ttl: ttl,
                    content: .service(
                        priority: 1, weight: UInt16(clamping: instance.weight), port: UInt16(clamping: service.port), target: target)))
            var next: [DNSRecord] = []
            switch instance.address {
            case .ip(let address): next.append(DNSRecord(owner: target, ttl: ttl, content: .address(address)))
            case .hostName: if owns(target) || !settings.resolvers.isEmpty { answer.leadsToNames = true }
            case .unknown: break
            }
            answer.additional.append(next + host.notes)
        }
    }

    /// The SRV target of an instance; nil if it has no address.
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

    // MARK: Resolving aliases

    /// Whether the name is in this zone.
    func owns(_ name: DNSName) -> Bool {
        let labels = name.labels
        return Self.inner(labels, domain) != nil || otherDomain.map { Self.inner(labels, $0) != nil } == true
    }

    /// Resolves a name in this zone to its CNAME chain and a sample of its addresses. Returns nil for other names.
    mutating func addresses(of name: DNSName, ttl: UInt32, _ random: inout Random, depth: Int = 0) -> [DNSRecord]? {
        guard owns(name) else { return nil }
        guard depth < Self.depth, let found = answer(name, .any) else { return [] }
        var contents: [DNSRecord.Content]
        switch found {
        case .packed(let packed): contents = packed.addresses(atMost: Self.addressesBehindName, &random).map { .address($0) }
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
    private func node(_ name: String, _ region: String?, _ type: DNSType, in zone: DNSName) -> DNSAnswer? {
        guard let node = catalogue.node(name), region.map(node.isIn) != false else { return nil }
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

    /// The metadata for the additional section. Large metadata is omitted so that it does not displace the answer; a TXT query returns all
    /// of it.
    private static func additional(_ notes: [DNSRecord]) -> [DNSRecord] {
        let bytes = notes.reduce(0) { sum, note in if case .text(let text) = note.content { sum + text.count } else { sum } }
        return bytes <= additionalBytes ? notes : []
    }

    /// Host metadata as TXT records: `key=value`, or only the value for keys that start with `rfc1035-`.
    private func meta(_ node: ServiceNode, owner: DNSName?, _ ttl: UInt32) -> [DNSRecord] {
        node.meta.compactMap { entry in
            let text = Array((entry.key.lowercased().hasPrefix("rfc1035-") ? "" : Self.quoted(entry.key) + "=").utf8) + entry.value.utf8
            return text.count > Self.noteBytes ? nil : DNSRecord(owner: owner, ttl: ttl, content: .text(text))
        }
    }

    /// Decodes the hexadecimal address in a name under `addr`.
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

    /// The answer for a name without records. An empty non-terminal must not get NXDOMAIN (RFC 8020), because resolvers that query label by
    /// label would stop there.
    ///
    /// - Parameter labels: the name's labels below the domain.
    private mutating func nothing(at labels: [String], in zone: DNSName) -> DNSAnswer {
        hasNamesBelow(labels) ? noRecords(in: zone) : nothing(in: zone)
    }

    private mutating func hasNamesBelow(_ labels: [String]) -> Bool {
        var labels = labels
        if let last = labels.last, last == settings.datacenter.lowercased() || !Self.kinds.contains(last) && catalogue.hasRegion(last) {
            labels.removeLast()
        }
        guard let kind = labels.popLast() else { return true }
        // Names such as `_web._tcp.consul` exist, and the same below `service` for every tag.
        guard !labels.isEmpty else { return ["service", "node", "addr", "virtual"].contains(kind) || kind.hasPrefix("_") }
        switch kind {
        case "service": return labels.count == 1 && labels[0].hasPrefix("_")
        case "node": return hostSuffixes.contain(labels.joined(separator: "."), catalogue)
        default: return false
        }
    }

    func noRecords(in zone: DNSName) -> DNSAnswer { DNSAnswer(authority: [authority(of: zone)]) }

    func nothing(in zone: DNSName) -> DNSAnswer { DNSAnswer(code: .noSuchName, authority: [authority(of: zone)]) }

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
