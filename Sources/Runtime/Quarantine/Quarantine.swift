import Glibc
import PatinaHost
import PatinaIO
import PatinaLogging
import PatinaProtocol
import PatinaStore
import Synchronization

/// The crash-loop defence (`docs/guides/quarantine.md`). It records what the agent was doing when it crashed, and persists the resulting
/// `QuarantineList` next to the database. It is thread-safe, and a failure of its files never stops the agent. A runtime with a quarantine
/// handles the fatal signals of the whole process.
package final class Quarantine: Sendable {
    /// How long work runs one unit at a time after a start or a retry, if such work has crashed recently.
    static let isolationPeriod = Duration.seconds(60)
    /// A longer file is damaged.
    private static let fileBytes = 1 << 20

    struct State: Sendable {
        var list = QuarantineList(build: 0)
        var isolationEnd = Instant.zero
        /// The templates that are being rendered.
        var renderings: [GuardedWork] = []
        /// Why the list could not be saved.
        var fileProblem: String?
    }

    let state = Monitor(State())
    private let listPath: String
    private let crashPath: String
    /// The sources of the configured templates, by `templateID`.
    private let templates: [UInt64: String]
    private let logger: Logger
    /// What the file holds; nil when that is unknown. Its lock keeps saves in order.
    private let saved = Mutex<QuarantineList?>(nil)

    /// Does not access any file.
    package init(database: String, templates: [(source: String, destination: String)], logger: Logger) {
        listPath = database + "-quarantine"
        crashPath = database + "-crash"
        self.templates = Dictionary(templates.map { (Self.templateID($0.source, $0.destination), $0.source) }) { first, _ in first }
        self.logger = logger
    }

    // MARK: Start

    /// Reads what earlier processes left, and starts recording crashes. Call it while holding the database's lock. Blocks.
    func open() {
        let (build, now) = (Self.currentBuild(), unixMilliseconds())
        let found = readList(build: build)
        saved.withLock { $0 = found }
        var list = found ?? QuarantineList(build: build)
        var last: (crash: QuarantineList.Crash, build: UInt64)?
        do throws(SystemError) {
            if let record = try CrashRecorder.install(at: crashPath, build: build), let note = GuardedWork.read(note: record.note) {
                last = (QuarantineList.Crash(work: note.work, flags: note.flags, signal: record.signal, time: record.time), record.build)
            }
        } catch {
            logger.warning("crashes cannot be recorded, so nothing new can be quarantined", metadata: ["reason": "\(error)"])
        }
        if let crash = last?.crash {
            let report = report(QuarantineList.Entry(work: crash.work, signal: crash.signal))
            logger.error("the last run of the agent crashed", metadata: ["while": report.activity, "cause": report.cause])
        }
        if list.build != build, !list.quarantined.isEmpty { logger.notice("Patina or SQLite has changed; quarantined work is retried") }
        list.start(build: build, after: last, at: now)
        list.prune(at: now) { $0.kind == .template && templates[$0.first] == nil }
        state.withLock { ($0.list, $0.isolationEnd) = (list, .now + Self.isolationPeriod) }
        // An unsaved crash is found again by the next start.
        if save(), last != nil { CrashRecorder.clear(at: crashPath) }
        for report in reports { logger.error("\(report.problem)") }
    }

    /// Nil when the file is damaged.
    private func readList(build: UInt64) -> QuarantineList? {
        guard Files.exists(listPath) else { return QuarantineList(build: build) }
        let list = Self.readRegularFile(listPath, limit: Self.fileBytes).flatMap {
            QuarantineList(text: String(decoding: $0, as: UTF8.self))
        }
        if list == nil { logger.warning("the quarantine file is damaged or unreadable, and is ignored", metadata: ["path": listPath]) }
        return list
    }

    /// Reading a pipe would block, or take data from its real reader.
    static func readRegularFile(_ path: String, limit: Int) -> [UInt8]? {
        var status = stat()
        return stat(path, &status) == 0 && status.st_mode & S_IFMT == S_IFREG ? try? Files.read(path, limit: limit) : nil
    }

    /// A hash of SQLite's source id, and of the executable's size and first page, where the linker puts the build id.
    private static func currentBuild() -> UInt64 {
        var hasher = Fingerprint.Hasher()
        hasher.combine(SQLiteLibrary.sourceID)
        let descriptor = Glibc.open("/proc/self/exe", O_RDONLY | O_CLOEXEC)
        if descriptor >= 0 {
            var page = [UInt8](repeating: 0, count: 4_096)
            _ = read(descriptor, &page, page.count)
            hasher.combine(page)
            hasher.combine(UInt64(clamping: lseek(descriptor, 0, SEEK_END)))
            close(descriptor)
        }
        return hasher.finish().low
    }

    // MARK: Changes, all of which block

    /// Releases the entry with this `QuarantineReport.id`, or all entries. Returns what was released.
    func retry(_ id: String?) -> [QuarantineReport] {
        let released = state.withLock { state in
            let released = state.list.release(at: unixMilliseconds()) { id == nil || QuarantineReport.id(of: $0) == id }
            if !released.isEmpty { state.isolationEnd = .now + Self.isolationPeriod }
            return released
        }
        guard !released.isEmpty else { return [] }
        if !save() { CrashRecorder.clear(at: crashPath) }
        let reports = released.map(report)
        for report in reports { logger.notice("quarantined work is retried", metadata: ["work": report.activity]) }
        return reports
    }

    /// Removes old suspects, and work that no longer needs to be done.
    func prune(isObsolete: (GuardedWork) -> Bool) {
        let hasChanged = state.withLock { state in
            let count = state.list.entries.count
            if count > 0 { state.list.prune(at: unixMilliseconds(), isObsolete: isObsolete) }
            return state.list.entries.count != count
        }
        if hasChanged { save() }
    }

    /// Returns false when the file could not be written.
    @discardableResult
    private func save() -> Bool {
        saved.withLock { saved in
            let list = state.withLock { $0.list }
            guard list != saved else { return true }
            var problem: String?
            do throws(SystemError) {
                if list.entries.isEmpty {
                    guard unlink(listPath) == 0 || errno == ENOENT else { throw SystemError("remove \(listPath)") }
                } else {
                    try Files.replace(listPath, with: Array(list.text.utf8), mode: 0o640)
                }
                saved = list
            } catch {
                problem =
                    "the quarantine cannot be saved to \(listPath) (\(error.reason)), so a restart may repeat a crash: make that "
                    + "file writable and restart the agent"
            }
            state.withLock { $0.fileProblem = problem }
            return problem == nil
        }
    }

    // MARK: Queries

    /// The quarantined work, oldest first.
    package var reports: [QuarantineReport] { state.withLock { $0.list.quarantined }.map(report) }

    var isEmpty: Bool { state.withLock { $0.list.entries.isEmpty } }

    var mergePolicy: MergePolicy { state.withLock { $0.list.mergePolicy(isStarting: .now < $0.isolationEnd, at: unixMilliseconds()) } }

    var symptoms: [Symptom] {
        let all = reports.map { Symptom(.other, $0.problem, about: $0.id) }
        let file = state.withLock { $0.fileProblem }.map { [Symptom(.other, $0)] } ?? []
        // The newest first, because that is the one that stops all merges.
        return Symptom.limited(all.reversed(), more: "more entries of `patina debug quarantine list`") + file
    }

    private func report(_ entry: QuarantineList.Entry) -> QuarantineReport {
        QuarantineReport(entry: entry, template: entry.work.kind == .template ? templates[entry.work.first] : nil)
    }
}
