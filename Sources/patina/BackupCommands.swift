import Glibc
import PatinaAgent
import PatinaCommandLine
import PatinaIO
import PatinaJSON
import PatinaProtocol
import PatinaStore

struct BackupCommand: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "backup",
        abstract: "Writes a consistent copy of the database, also while an agent uses it.",
        discussion: """
            The copy is one file without a log beside it, and without an identity: whoever opens it takes an actor id of its own, unless \
            'patina restore' gives it one. It holds everything that was committed when the command began. It is written as PATH.partial \
            and gets its name when it is whole and synced; an existing file is never replaced.

            With '-' the copy goes to standard output, behind a header with its length and checksum, as 'patina restore -' reads it: a \
            stream that was cut short or damaged is refused there. It is made whole first, in a file without a name beside the database.

            The services that are registered at this host are not part of the backup: they belong to the host, in DATABASE-services.

            Reads the database file itself, so it must run on the agent's host; the agent need not run, and is not slowed while it does. \
            With --from-agent the running agent makes the copy and sends it over its admin socket. Progress goes to standard error when \
            that is a terminal.
            """)

    @OptionGroup(title: "Global options") var global: GlobalOptions

    @Argument(help: ArgumentHelp("The file to write; '-' for standard output.", valueName: "path"))
    var path: String

    @Flag(help: "Have the running agent send the copy over its admin socket.")
    var fromAgent = false

    @Flag(help: "Compress what goes to standard output with zstd; 'patina restore' knows it by its first bytes.")
    var compress = false

    @OptionGroup var format: FormatOptions

    func validate() throws {
        if path == "-", format.isChosen {
            throw ValidationError("--\(format.json ? "json" : "csv") has no place when the backup goes to standard output.")
        }
        if path != "-", compress { throw ValidationError("--compress is for streams: 'patina backup - --compress > \(path)'.") }
        if path == "-", isatty(STDOUT_FILENO) == 1 { throw ValidationError("A backup is not for a terminal: redirect standard output.") }
    }

    func run() async throws {
        try await write()
        if let database = try? global.databasePath(), let note = RegistrationNotes.afterBackup(of: database) { Output.error(note) }
    }

    private func write() async throws {
        do {
            if fromAgent { return try await receive() }
            if path == "-" { return try stream() }
        } catch {
            throw Failure("\(error)")
        }
        let database = try global.databasePath()
        do {
            let report = try Backup.write(.file(database), to: path, progressed: ProgressLine("copied").show)
            if Dialect.current == .corrosion { try Backup.addCorrosionState(to: path) }
            ProgressLine.clear()
            tell(bytes: report.bytes, actor: report.actor)
        } catch {
            ProgressLine.clear()
            throw Failure("\(error)")
        }
        Output.flush()
    }

    /// To standard output.
    private func stream() throws {
        let database = try global.databasePath()
        let source = try SnapshotSource(of: .file(database), temporaryFile: database + ".snapshot")
        let stream = SnapshotOutput(isCompressed: compress)
        stream.write(source.header.encoded)
        while let piece = try source.next(atMost: SnapshotSource.pieceBytes) { stream.write(piece) }
        stream.finish()
    }

    /// What the agent sends, to standard output or a file.
    private func receive() async throws {
        let client = AdminClient(path: try global.adminSocket())
        guard path != "-" else {
            let stream = SnapshotOutput(isCompressed: compress)
            try await client.receiveSnapshot { stream.write($0) }
            return stream.finish()
        }
        let file = SnapshotFile(path: path + ".partial")
        try await client.receiveSnapshot { try file.take($0) }
        tell(bytes: try file.finish(as: path), actor: nil)
    }

    private func tell(bytes: Int64, actor: ActorID?) {
        if format.dialect == .corrosion {
            return CommandLog.main.write(.info, "Successfully cleaned for restoration and backed up database to \(path)")
        }
        var members: [(String, JSONValue)] = [("path", .string(path)), ("bytes", .integer(bytes))]
        if let actor { members.append(("actor_id", .string(actor.description))) }
        format.print(report: members) { Output.line("\(path): \(bytes) bytes") }
    }
}

struct RestoreCommand: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "restore",
        abstract: "Replaces the database by a backup; the agent must be stopped.",
        discussion: """
            Without an option the agent comes back as a new actor: what the former one wrote stays in the cluster under its name. With \
            --self-actor-id it goes on as the actor of the database that is replaced, and with --actor-id as any other. It then never \
            gives out a version number again that it may have given out after the backup, and learns its own later writes from its peers.

            The backup is checked first, and a damaged one is refused. The backup stays as it is. Programs that have the database open \
            for reading see the old rows until the restored ones are there, all at once. When the command is interrupted, the database \
            is what it was, or the restored one.

            A backup has no service registrations. Keep DATABASE-services in place, and this host keeps its registered services.

            With '-' the backup is read from standard input, as 'patina backup -' writes it; so is a file that holds such a stream. \
            Nothing is replaced before all of it has come, unharmed.

            Where db.tombstone_retention_secs is set, take no backup that is older than half of it, unless all nodes go back to it: rows \
            that were deleted since may stay on this node alone.
            """)

    @OptionGroup(title: "Global options") var global: GlobalOptions

    @Argument(help: ArgumentHelp("The backup; '-' for standard input.", valueName: "path"))
    var path: String

    @Flag(help: "Keep the actor id of the database that is replaced.")
    var selfActorId = false

    @Option(help: ArgumentHelp("Write as this actor from now on. No other agent may.", valueName: "uuid"))
    var actorId: String?

    @OptionGroup var format: FormatOptions

    func validate() throws {
        guard let actorId else { return }
        // Corrosion takes both, and goes by the id.
        if selfActorId, Dialect.current == .patina { throw ValidationError("--self-actor-id and --actor-id exclude each other.") }
        guard ActorID(actorId) != nil else {
            throw ValidationError("'\(actorId)' is no actor id, such as 6c1f8a52-3e0b-4f57-9d44-2b9a7c0e5d13.")
        }
    }

    func run() async throws {
        let configuration = try global.configuration()
        let identity: Backup.Identity = actorId.flatMap { ActorID($0) }.map { .actor($0) } ?? (selfActorId ? .ofDatabase : .fresh)
        let database = configuration.database.path
        if await AdminClient(path: configuration.admin.socketPath).isAnswered() {
            if Dialect.current == .corrosion { throw Failure("corrosion is currently running, shut it down before restoring!") }
            throw Failure("\(BackupError.running(database: database))")
        }
        do {
            let result = try restore(to: database, as: identity)
            ProgressLine.clear()
            tell(result, of: database)
            if let warning = Self.warning(of: database, configuration.database.store) { Output.error(warning) }
            if let warning = RegistrationNotes.afterRestore(of: database) { Output.error(warning) }
        } catch BackupError.sameFile where format.dialect == .corrosion && identity == .fresh {
            CommandLog.main.write(.info, "reused the db path, not copying database into place")
        } catch {
            ProgressLine.clear()
            throw Failure("\(error)")
        }
        Output.flush()
    }
}

extension RestoreCommand {
    fileprivate func tell(_ result: Backup.Restoration, of database: String) {
        if format.dialect == .corrosion {
            return CommandLog.main.write(.info, "successfully restored! old size: \(result.bytesBefore ?? 0), new size: \(result.bytes)")
        }
        format.print(report: [
            ("database", .string(database)), ("bytes_before", result.bytesBefore.map { .integer($0) } ?? .null),
            ("bytes", .integer(result.bytes)), ("actor_id", result.actor.map { .string($0.description) } ?? .null),
        ]) {
            let before = result.bytesBefore.map { "\($0) bytes" } ?? "nothing"
            let actor = result.actor.map { "actor \($0.description)" } ?? "a new actor id at the next start"
            Output.line("\(database): \(before) before, \(result.bytes) bytes now, \(actor)")
        }
    }

    /// Nil unless the other nodes may have forgotten deletions of which the database knows nothing.
    fileprivate static func warning(of database: String, _ store: StoreOptions) -> String? {
        let retentions =
            (store.tombstoneRetention.map { [("db.tombstone_retention_secs", $0)] } ?? [])
            + store.tombstoneRules.map { ("reaper.tables.\($0.table).retention", $0.retention) }
        guard let (key, retention) = retentions.min(by: { $0.1 < $1.1 }), let newest = try? Backup.newestWrite(in: database) else {
            return nil
        }
        let age = Duration.nanoseconds(max(0, systemWallClock() - newest))
        guard age > retention / 2 else { return nil }
        let seconds = age.components.seconds
        let words = seconds < 7_200 ? "\(seconds) seconds" : "\(seconds / 3_600) hours"
        return "warning: the newest transaction in the backup is \(words) old, which is more than half of "
            + "\(key): rows that were deleted since may stay on this node alone. Unless all nodes go back to this "
            + "backup, move \(database) away and let this node join with an empty one"
    }

    fileprivate func restore(to database: String, as identity: Backup.Identity) throws -> Backup.Restoration {
        let progress = ProgressLine("copied")
        guard path == "-" || SnapshotFile.isStream(path) else {
            return try Backup.restore(path, to: database, as: identity, progressed: progress.show)
        }
        let descriptor = path == "-" ? STDIN_FILENO : open(path, O_RDONLY | O_CLOEXEC)
        guard descriptor >= 0 else { throw Failure("\(path): \(String(cString: strerror(errno)))") }
        defer { if path != "-" { close(descriptor) } }
        let received = database + ".received"
        var (source, target) = (stat(), stat())
        if fstat(descriptor, &source) == 0, stat(received, &target) == 0, (source.st_dev, source.st_ino) == (target.st_dev, target.st_ino) {
            throw Failure("\(received): a restore writes its own copy to this path: rename the backup first")
        }
        let file = SnapshotFile(path: received)
        try file.takeAll(from: descriptor)
        return try withExtendedLifetime(file) { try Backup.restore(received, to: database, as: identity, progressed: progress.show) }
    }
}

/// One line on a terminal's standard error that is written over and over.
struct ProgressLine {
    private let what: String

    init(_ what: String) { self.what = what }

    private static let isTerminal = isatty(STDERR_FILENO) == 1

    func show(_ progress: CopyProgress) {
        if progress.total > 0 { Self.show("\(what) \(progress.done) of \(progress.total) pages") }
    }

    /// Takes the place of the line before.
    static func show(_ text: String) {
        if isTerminal { Output.progress("\r\u{1B}[K\(VisibleText.shown(text))") }
    }

    static func clear() {
        if isTerminal { Output.progress("\r\u{1B}[K") }
    }
}

extension GlobalOptions {
    /// The database that is meant: the option's, or the configuration's.
    func databasePath() throws -> String {
        if let dbPath { return dbPath }
        return try configuration().database.path
    }
}
