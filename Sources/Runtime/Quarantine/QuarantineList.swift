import PatinaStore

/// Decides from the crashes of earlier processes which work is suspect and which is quarantined (`docs/guides/quarantine.md`). It is a
/// plain value without a clock or files. Times are milliseconds since 1970.
package struct QuarantineList: Hashable, Sendable {
    /// The maximum number of quarantined versions and rows. One more stops all merges, because each has cost a restart.
    package static let limit = 32
    /// The maximum number of suspects. A new one evicts the oldest.
    static let suspectLimit = 64
    /// How long a crash counts against work that is not quarantined.
    static let suspicionMilliseconds: Int64 = 24 * 3_600 * 1_000
    /// Crashes outside any single version, with no culprit found in between, after which all merges stop.
    static let unexplainedCrashLimit = 3

    /// A crash of an earlier process.
    struct Crash: Hashable, Sendable {
        var work: GuardedWork
        var flags: GuardedWork.Flags = []
        /// 0: the agent exited on a corruption error.
        var signal: Int32
        var time: Int64
    }

    /// Work that has crashed the agent.
    package struct Entry: Hashable, Sendable {
        package var work: GuardedWork
        /// False for a suspect, which is still tried.
        package var isQuarantined = false
        package var crashes = 0
        /// The signal of the last crash, as in `Crash.signal`.
        package var signal: Int32 = 0
        /// The time of the last crash, or of the release from quarantine.
        package var time: Int64 = 0
    }

    /// Identifies the executable and the SQLite that crashed.
    var build: UInt64
    /// The oldest first.
    var entries: [Entry] = []

    var quarantined: [Entry] { entries.filter(\.isQuarantined) }

    /// Recording the same crash again changes nothing.
    mutating func record(_ crash: Crash) {
        let known = entries.first { $0.work == crash.work }
        guard known?.time != crash.time else { return }
        var entry = known.flatMap { $0.isQuarantined || Self.isRecent($0, at: crash.time) ? $0 : nil } ?? Entry(work: crash.work)
        (entry.crashes, entry.signal, entry.time) = (entry.crashes + 1, crash.signal, crash.time)
        entry.isQuarantined = entry.isQuarantined || Self.isProven(crash, crashes: entry.crashes)
        entries.removeAll { $0.work == crash.work }
        if entry.isQuarantined, Self.isRowData(entry.work) {
            // The culprit explains earlier crashes of whole batches.
            entries.removeAll { $0.work == .merges && !$0.isQuarantined }
            if quarantined.count(where: { Self.isRowData($0.work) }) >= Self.limit {
                entry.work = .merges
                entries.removeAll { $0.work == .merges }
            }
        }
        entries.append(entry)
        dropExcessSuspects()
    }

    private static func isProven(_ crash: Crash, crashes: Int) -> Bool {
        if crash.work == .merges { return crashes >= unexplainedCrashLimit }
        return crash.flags.contains(.isolated) || crashes >= 2 && !crash.flags.contains(.indirect)
    }

    private static func isRowData(_ work: GuardedWork) -> Bool { work.kind == .version || work.kind == .row }

    /// The clock may have been set back.
    private static func isRecent(_ entry: Entry, at now: Int64) -> Bool {
        entry.time > now - suspicionMilliseconds && entry.time - suspicionMilliseconds < now
    }

    private mutating func dropExcessSuspects() {
        while entries.count(where: { !$0.isQuarantined }) > Self.suspectLimit, let oldest = entries.firstIndex(where: { !$0.isQuarantined })
        {
            entries.remove(at: oldest)
        }
    }

    /// Lets quarantined work be tried again. It stays a suspect, so that one more crash puts it back. Returns what was released.
    @discardableResult
    mutating func release(at now: Int64, where isChosen: (GuardedWork) -> Bool = { _ in true }) -> [Entry] {
        let released = quarantined.filter { isChosen($0.work) }
        for index in entries.indices where released.contains(entries[index]) {
            (entries[index].isQuarantined, entries[index].time) = (false, now)
        }
        dropExcessSuspects()
        return released
    }

    /// Handles the start of a process. A different build may have fixed the cause, so it retries everything.
    ///
    /// - Parameter crash: the crash of the previous process, and the build that it ran.
    mutating func start(build: UInt64, after crash: (crash: Crash, build: UInt64)?, at now: Int64) {
        if self.build != build { release(at: now) }
        self.build = build
        if let crash {
            record(crash.crash)
            if crash.build != build { release(at: now) { $0 == crash.crash.work } }
        }
        prune(at: now) { _ in false }
    }

    /// Removes old suspects, and work that no longer needs to be done.
    mutating func prune(at now: Int64, isObsolete: (GuardedWork) -> Bool) {
        entries.removeAll { isObsolete($0.work) || !$0.isQuarantined && !Self.isRecent($0, at: now) }
    }

    /// Whether renderings, or otherwise merges, have crashed recently, so that they must run one at a time after a start.
    func callsForIsolation(ofTemplates: Bool, at now: Int64) -> Bool {
        entries.contains { ($0.work.kind == .template) == ofTemplates && Self.isRecent($0, at: now) }
    }

    /// - Parameter isStarting: the agent has started, or has released work, a short time ago.
    func mergePolicy(isStarting: Bool, at now: Int64) -> MergePolicy {
        var policy = MergePolicy()
        policy.quarantined = Set(quarantined.map(\.work).filter { $0.kind != .template })
        policy.isIsolating = isStarting && callsForIsolation(ofTemplates: false, at: now)
        policy.splitsGroups = policy.isIsolating && entries.contains { $0.work == .merges }
        // A snapshot cannot be installed without the row that crashes.
        policy.takesSnapshots = !entries.contains { $0.work.kind != .template }
        return policy
    }
}

/// The format of the quarantine file: a heading with the format and the build, and a line of numbers for each entry.
extension QuarantineList {
    private static let heading = "patina-quarantine-1"

    var text: String {
        let lines = entries.map { entry in
            let work = entry.work
            return "\(entry.isQuarantined ? "quarantined" : "suspect") \(work.kind.rawValue) \(work.first) \(work.second) \(work.third) "
                + "\(entry.crashes) \(entry.signal) \(entry.time)\n"
        }
        return "\(Self.heading) \(build)\n" + lines.joined()
    }

    /// Nil when the text is damaged.
    init?(text: String) {
        let lines = text.split(separator: "\n").map { $0.split(separator: " ") }
        guard text.hasSuffix("\n"), let head = lines.first, head.count == 2, head[0] == Self.heading, let build = UInt64(head[1]) else {
            return nil
        }
        self.init(build: build)
        for words in lines.dropFirst() {
            let numbers = words.dropFirst().compactMap { UInt64($0) }
            guard words.count == 8, numbers.count == 7, words[0] == "quarantined" || words[0] == "suspect",
                let kind = UInt8(exactly: numbers[0]).flatMap(GuardedWork.Kind.init), let crashes = Int32(exactly: numbers[4]),
                let signal = Int32(exactly: numbers[5]), let time = Int64(exactly: numbers[6])
            else { return nil }
            let work = GuardedWork(kind, numbers[1], numbers[2], numbers[3])
            entries.append(Entry(work: work, isQuarantined: words[0] == "quarantined", crashes: Int(crashes), signal: signal, time: time))
        }
    }
}
