import Glibc
import PatinaAgent
import PatinaCommandLine
import PatinaIO
import PatinaJSON
import PatinaProtocol
import PatinaStore

/// The command `patina backup`.
struct BackupCommand: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "backup",
        abstract: "Back up the database, even while the agent is running.",
        discussion: """
            The backup is a single file with everything that was committed when the command started. It has no actor ID: an agent that \
            opens it generates a new one, unless 'patina restore' assigns one. The command writes PATH.partial and renames it when it is \
            complete and synced. It never overwrites a file.

            With '-' as the path, the backup goes to standard output with its length and checksum, so that 'patina restore -' can reject \
            a truncated or corrupted stream. The command first creates the complete backup in an unnamed temporary file next to the \
            database.

            The backup does not include the services that are registered on this host. They are in the file DATABASE-services.

            The command reads the database file, so it must run on the agent's host. The agent does not have to be running, and is not \
            blocked if it is. With --from-agent, the running agent creates the backup and sends it over its admin socket. Progress is \
            shown if standard error is a terminal.
            """)

    @OptionGroup(title: "Global options") var global: GlobalOptions

    @Argument(help: ArgumentHelp("The file to write; '-' for standard output.", valueName: "path"))
    var path: String

    @Flag(help: "Get the backup from the running agent over its admin socket.")
    var fromAgent = false

    @Flag(help: "Compress the stream on standard output with zstd. 'patina restore' detects the compression.")
    var compress = false

    @OptionGroup var format: FormatOptions

    func validate() throws {
        if path == "-", format.isChosen {
            throw ValidationError("--\(format.json ? "json" : "csv") cannot be used when the backup goes to standard output.")
        }
        if path != "-", compress { throw ValidationError("--compress applies only to streams: 'patina backup - --compress > \(path)'.") }
        if path == "-", isatty(STDOUT_FILENO) == 1 {
            throw ValidationError("Cannot write a backup to a terminal: redirect standard output.")
        }
    }

    func run() async throws {
        try await write()
        if let database = try? global.databasePath(), let note = RegistrationNotes.afterBackup(of: database) { Output.error(note) }
    }

    private func write() async throws {
        if let folder = Files.parent(of: path), access(folder, F_OK) != 0, errno == ENOENT {
            throw Failure("the folder \(folder) does not exist: create it first")
        }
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
            printResult(bytes: report.bytes, actor: report.actor)
        } catch {
            ProgressLine.clear()
            throw Failure("\(error)")
        }
        Output.flush()
    }

    /// Writes the backup to standard output.
    private func stream() throws {
        let database = try global.databasePath()
        let source = try SnapshotSource(of: .file(database), temporaryFile: database + ".snapshot")
        let stream = SnapshotOutput(isCompressed: compress)
        stream.write(source.header.encoded)
        while let piece = try source.next(atMost: SnapshotSource.pieceBytes) { stream.write(piece) }
        stream.finish()
    }

    /// Receives a backup from the agent and writes it to standard output or a file.
    private func receive() async throws {
        let client = AdminClient(path: try global.adminSocket())
        guard path != "-" else {
            let stream = SnapshotOutput(isCompressed: compress)
            try await client.receiveSnapshot { stream.write($0) }
            return stream.finish()
        }
        let file = SnapshotFile(path: path + ".partial")
        try await client.receiveSnapshot { try file.append($0) }
        printResult(bytes: try file.finish(as: path), actor: nil)
    }

    private func printResult(bytes: Int64, actor: ActorID?) {
        if format.dialect == .corrosion {
            return CommandLog.main.write(.info, "Successfully cleaned for restoration and backed up database to \(path)")
        }
        var members: [(String, JSONValue)] = [("path", .string(path)), ("bytes", .integer(bytes))]
        if let actor { members.append(("actor_id", .string(actor.description))) }
        format.print(report: members) { Output.line("\(path): \(bytes) bytes") }
    }
}

/// The command `patina restore`.
struct RestoreCommand: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "restore",
        abstract: "Replace the database with a backup. The agent must be stopped.",
        discussion: """
            By default the agent restarts with a new actor ID; its earlier writes stay in the cluster under the old ID. With \
            --self-actor-id it keeps the ID of the replaced database, and with --actor-id it takes the given one. In both cases it skips \
            the version numbers that it may have used after the backup, and fetches its own later writes from its peers.

            The command validates the backup first and rejects a corrupted one. It does not modify the backup. The restore is atomic: \
            readers see the old rows or the restored rows, even if the command is interrupted.

            A backup has no service registrations. Keep DATABASE-services in place, and this host keeps its registered services.

            With '-' as the path, the command reads a stream from 'patina backup -' on standard input. It also accepts a file that \
            contains such a stream. Nothing is replaced until the whole stream has been verified.

            If db.tombstone_retention_secs is set, do not restore a backup that is older than half of that time, unless you restore it on \
            all nodes. Otherwise, rows that were deleted after the backup may remain on this node.
            """)

    @OptionGroup(title: "Global options") var global: GlobalOptions

    @Argument(help: ArgumentHelp("The backup; '-' for standard input.", valueName: "path"))
    var path: String

    @Flag(help: "Keep the actor ID of the replaced database.")
    var selfActorId = false

    @Option(help: ArgumentHelp("Use this actor ID from now on. No other agent may use it.", valueName: "uuid"))
    var actorId: String?

    @OptionGroup var format: FormatOptions

    func validate() throws {
        guard let actorId else { return }
        // Corrosion accepts both options and uses the ID.
        if selfActorId, Dialect.current == .patina { throw ValidationError("--self-actor-id and --actor-id exclude each other.") }
        guard ActorID(actorId) != nil else {
            throw ValidationError("'\(actorId)' is not an actor ID, such as 6c1f8a52-3e0b-4f57-9d44-2b9a7c0e5d13.")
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
            printResult(result, of: database)
            if let warning = Self.warning(of: database, configuration.database.store) { Output.error(warning) }
            if let reason = result.keyFailure {
                Output.error("warning: idempotency keys of the replaced database were lost, so a retry may run twice: \(reason)")
            }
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
    fileprivate func printResult(_ result: Backup.Restoration, of database: String) {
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

    /// A warning if other nodes may already have collected the tombstones of deletions that the backup lacks.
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
        return "warning: the newest transaction in the backup is \(words) old, which is more than half of \(key). Rows that were "
            + "deleted after the backup may remain on this node. Unless you restore this backup on all nodes, move \(database) away "
            + "and let this node join with an empty database"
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
            throw Failure("\(received): restore uses this path for a temporary file: rename the backup first")
        }
        let file = SnapshotFile(path: received)
        try file.appendAll(from: descriptor)
        return try withExtendedLifetime(file) { try Backup.restore(received, to: database, as: identity, progressed: progress.show) }
    }
}

/// A progress line on standard error that is overwritten in place. It appears only on a terminal.
struct ProgressLine {
    private let what: String

    init(_ what: String) { self.what = what }

    private static let isTerminal = isatty(STDERR_FILENO) == 1

    func show(_ progress: CopyProgress) {
        if progress.total > 0 { Self.show("\(what) \(progress.done) of \(progress.total) pages") }
    }

    /// Replaces the previous line.
    static func show(_ text: String) {
        if isTerminal { Output.progress("\r\u{1B}[K\(VisibleText.escaped(text))") }
    }

    static func clear() {
        if isTerminal { Output.progress("\r\u{1B}[K") }
    }
}

extension GlobalOptions {
    /// The path of the database: from `--db-path`, or else from the configuration.
    func databasePath() throws -> String {
        if let dbPath { return dbPath }
        return try configuration().database.path
    }
}
