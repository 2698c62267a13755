import PatinaProtocol

/// The dictionaries that a node has, and which it takes besides.
struct DictionaryShelf {
    struct Named {
        let name: DictionaryName
        let dictionary: CompressionDictionary
    }

    private struct Learned {
        let dictionary: CompressionDictionary
        /// Whose operator chose it; nil for a trained one.
        let owner: ActorID?
        var usedAt: Instant
    }

    /// The greatest of the trained ones that were heard of. Nodes that do not compress keep it too, and tell those of it who offer a
    /// lesser one: else each group of compressing nodes among them would have its own.
    private(set) var best: Named?
    /// The one that the operator chose to write with.
    private(set) var chosen: Named?
    private var given: [CompressionDictionary] = []
    private var learned: [Learned] = []
    private var wanted: [(name: DictionaryName, until: Instant)] = []

    init(_ files: DictionaryFiles) { replace(files) }

    /// Puts these in place of the operator's. A peer that writes with one that is gone is told so, and offers it.
    mutating func replace(_ files: DictionaryFiles) {
        let chosen = files.chosen.flatMap(CompressionDictionary.init)
        self.chosen = chosen.map { Named(name: DictionaryName(fingerprint: $0.fingerprint, epoch: 0), dictionary: $0) }
        given = (chosen.map { [$0] } ?? []) + files.others.compactMap(CompressionDictionary.init)
        if let name = best?.name, !learned.contains(where: { $0.dictionary.fingerprint == name.fingerprint }) { best = nil }
    }

    /// The one to write with.
    var own: Named? { chosen ?? best }

    var count: Int { given.count + learned.count }

    /// The dictionary that a message names.
    mutating func use(_ number: UInt32, now: Instant) -> CompressionDictionary? {
        guard let place = learned.firstIndex(where: { $0.dictionary.number == number }) else { return given.first { $0.number == number } }
        learned[place].usedAt = now
        return learned[place].dictionary
    }

    /// Whether it is here. It becomes the best one if it is.
    mutating func has(_ name: DictionaryName, now: Instant) -> Bool {
        guard let found = use(name.fingerprint.dictionaryNumber, now: now), found.fingerprint == name.fingerprint else { return false }
        if isBetter(name) {
            best?.dictionary.stopWriting()
            best = Named(name: name, dictionary: found)
        }
        return true
    }

    /// Whether to ask for one that is offered and not here. Many peers offer the same at once, and one is asked.
    mutating func wants(_ name: DictionaryName, of peer: ActorID, now: Instant) -> Bool {
        wanted.removeAll { $0.until <= now }
        guard wanted.count < CompressionLimits.wantedDictionaries, !wanted.contains(where: { $0.name == name }),
            place(for: name, of: peer, now: now) != nil
        else { return false }
        wanted.append((name, now + CompressionLimits.dictionaryPatience))
        return true
    }

    /// Takes one that a peer has sent or that was trained here, if there is use and room for it. Tells whether it is here then.
    ///
    /// - Throws: when the bytes are no dictionary, or another than the name says.
    mutating func take(_ bytes: ArraySlice<UInt8>, as name: DictionaryName, of peer: ActorID, now: Instant) throws(MalformedInput) -> Bool {
        if has(name, now: now) { return true }
        guard let place = place(for: name, of: peer, now: now) else { return false }
        guard let dictionary = CompressionDictionary(Array(bytes)), dictionary.fingerprint == name.fingerprint else {
            throw MalformedInput("a dictionary that is none, or not the one that it is said to be")
        }
        wanted.removeAll { $0.name == name }
        let entry = Learned(dictionary: dictionary, owner: name.isTrained ? nil : peer, usedAt: now)
        if place == learned.count { learned.append(entry) } else { learned[place] = entry }
        return has(name, now: now)
    }

    private func isBetter(_ name: DictionaryName) -> Bool { name.isTrained && best.map { $0.name < name } ?? true }

    /// Where in `learned` a new one goes; nil: nowhere.
    ///
    /// One that is in use gives way to a better one only, which its users will take too. Otherwise more dictionaries than there is room
    /// for would push each other out for ever, and each time a message would be lost.
    private func place(for name: DictionaryName, of peer: ActorID, now: Instant) -> Int? {
        let number = name.fingerprint.dictionaryNumber
        guard !name.isTrained || isBetter(name), !given.contains(where: { $0.number == number }),
            !learned.contains(where: { $0.dictionary.number == number })
        else { return nil }
        func isIdle(_ place: Int) -> Bool { now - learned[place].usedAt >= CompressionLimits.idleDictionary }
        let others = learned.indices.filter { learned[$0].dictionary !== best?.dictionary }
        if !name.isTrained, let former = others.first(where: { learned[$0].owner == peer }) { return isIdle(former) ? former : nil }
        if learned.count < CompressionLimits.learnedDictionaries { return learned.count }
        return others.min { learned[$0].usedAt < learned[$1].usedAt }.flatMap { name.isTrained || isIdle($0) ? $0 : nil }
    }
}
