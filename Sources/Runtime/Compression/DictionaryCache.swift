import PatinaProtocol

/// The dictionaries that a node holds, with the policy for accepting and evicting those of peers.
struct DictionaryCache {
    struct Named {
        let name: DictionaryName
        let dictionary: CompressionDictionary
    }

    private struct Learned {
        let dictionary: CompressionDictionary
        /// The node whose operator supplied it; nil for a trained dictionary.
        let owner: ActorID?
        var usedAt: Instant
    }

    /// The highest-ranked trained dictionary seen so far. Nodes that do not compress also keep it and offer it to peers that have a lower
    /// one. Otherwise separate groups of compressing nodes would each use their own.
    private(set) var best: Named?
    /// The dictionary that the operator chose to compress with.
    private(set) var chosen: Named?
    private var given: [CompressionDictionary] = []
    private var learned: [Learned] = []
    private var wanted: [(name: DictionaryName, until: Instant)] = []

    init(_ files: DictionaryFiles) { replace(files) }

    /// Replaces the operator's dictionaries. A peer that still uses a removed one is notified, and then offers it.
    mutating func replace(_ files: DictionaryFiles) {
        let chosen = files.chosen.flatMap(CompressionDictionary.init)
        self.chosen = chosen.map { Named(name: DictionaryName(fingerprint: $0.fingerprint, epoch: 0), dictionary: $0) }
        given = (chosen.map { [$0] } ?? []) + files.others.compactMap(CompressionDictionary.init)
        if let name = best?.name, !learned.contains(where: { $0.dictionary.fingerprint == name.fingerprint }) { best = nil }
    }

    /// The dictionary to compress with.
    var own: Named? { chosen ?? best }

    var count: Int { given.count + learned.count }

    /// Looks up the dictionary that a message names, and marks it as used.
    mutating func use(_ number: UInt32, now: Instant) -> CompressionDictionary? {
        guard let place = learned.firstIndex(where: { $0.dictionary.number == number }) else { return given.first { $0.number == number } }
        learned[place].usedAt = now
        return learned[place].dictionary
    }

    /// Whether the dictionary is present. If it outranks `best`, it replaces it.
    mutating func has(_ name: DictionaryName, now: Instant) -> Bool {
        guard let found = use(name.fingerprint.dictionaryNumber, now: now), found.fingerprint == name.fingerprint else { return false }
        if isBetter(name) {
            best?.dictionary.stopWriting()
            best = Named(name: name, dictionary: found)
        }
        return true
    }

    /// Whether to request an offered dictionary that is missing. Many peers offer the same one, and only one is asked.
    mutating func wants(_ name: DictionaryName, of peer: ActorID, now: Instant) -> Bool {
        wanted.removeAll { $0.until <= now }
        guard wanted.count < CompressionLimits.wantedDictionaries, !wanted.contains(where: { $0.name == name }),
            place(for: name, of: peer, now: now) != nil
        else { return false }
        wanted.append((name, now + CompressionLimits.dictionaryTimeout))
        return true
    }

    /// Adds a received or locally trained dictionary, if it is useful and there is space. Returns whether it is present afterwards.
    ///
    /// - Throws: if the bytes are not a dictionary, or do not match `name`.
    mutating func take(_ bytes: ArraySlice<UInt8>, as name: DictionaryName, of peer: ActorID, now: Instant) throws(MalformedInput) -> Bool {
        if has(name, now: now) { return true }
        guard let place = place(for: name, of: peer, now: now) else { return false }
        guard let dictionary = CompressionDictionary(Array(bytes)), dictionary.fingerprint == name.fingerprint else {
            throw MalformedInput("a dictionary that is invalid or does not match its fingerprint")
        }
        wanted.removeAll { $0.name == name }
        let entry = Learned(dictionary: dictionary, owner: name.isTrained ? nil : peer, usedAt: now)
        if place == learned.count { learned.append(entry) } else { learned[place] = entry }
        return has(name, now: now)
    }

    private func isBetter(_ name: DictionaryName) -> Bool { name.isTrained && best.map { $0.name < name } ?? true }

    /// The index in `learned` for a new dictionary; nil if it is not accepted.
    ///
    /// A dictionary in use is evicted only for a better one, which its users will adopt too. Otherwise surplus dictionaries would evict
    /// each other indefinitely, losing a message each time.
    private func place(for name: DictionaryName, of peer: ActorID, now: Instant) -> Int? {
        let number = name.fingerprint.dictionaryNumber
        guard !name.isTrained || isBetter(name), !given.contains(where: { $0.number == number }),
            !learned.contains(where: { $0.dictionary.number == number })
        else { return nil }
        func isIdle(_ place: Int) -> Bool { now - learned[place].usedAt >= CompressionLimits.idleDictionary }
        let others = learned.indices.filter { learned[$0].dictionary !== best?.dictionary }
        if !name.isTrained, let previous = others.first(where: { learned[$0].owner == peer }) { return isIdle(previous) ? previous : nil }
        if learned.count < CompressionLimits.learnedDictionaries { return learned.count }
        return others.min { learned[$0].usedAt < learned[$1].usedAt }.flatMap { name.isTrained || isIdle($0) ? $0 : nil }
    }
}
