import Glibc
import PatinaCore
import PatinaIO

/// Writes a template's output to its destination and runs its reload command. The destination is resolved each time, because symlinks,
/// mounts and directories change.
struct TemplateOutput {
    /// How long to wait for a pipe that has no reader or is not being read.
    static let timeout = Duration.seconds(5)

    private let source: String
    private let destination: String
    private let command: [String]
    /// The destination of the last write.
    private var place: FileDestination?
    /// The state of the destination after the last write and command.
    private var known: DestinationStamp?
    /// The owner and mode that the file had last. A file that was deleted must not come back readable by more users.
    private var ownership: FileOwnership?
    /// A hash of the last output. Nil before the first write and after a failed one.
    private var written: Int?
    /// True if the file was edited externally and has been left that way.
    private(set) var isEdited = false
    /// Whether the command must run. If nil, only the marker file can tell.
    private var isDue: Bool?
    /// Whether the command has ever been started, however it ended.
    private(set) var hasStartedCommand = false

    init(_ rule: TemplateRule) {
        source = rule.source
        destination = rule.destination
        command = rule.command
    }

    /// The file's current contents. Nil if it is missing or cannot be reread.
    var present: [UInt8]? {
        guard case .file(let path)? = try? FileDestination(destination) else { return nil }
        return try? Files.read(path)
    }

    /// True if the destination was deleted or replaced. A file that was only edited is left alone, because an operator may have changed it
    /// in an emergency.
    mutating func hasMoved() -> Bool {
        guard let known else { return true }
        ownership = FileOwnership(of: destination) ?? ownership
        switch known.change {
        case .none: return false
        case .moved: return true
        case .edited:
            self.known = DestinationStamp(destination)
            isEdited = present.map(Self.digest) != written
            return false
        }
    }

    /// Makes the next write overwrite external edits.
    mutating func overwriteEdits() { if case .file? = place { written = nil } }

    /// Whether the command has still to be run for what was written.
    var isPending: Bool { !command.isEmpty && (isDue ?? mark.map(Files.exists) ?? false) }

    /// A marker file next to the destination. It exists until the command has succeeded, so that a restarted process knows to run it.
    private var mark: String? {
        guard case .file(let path)? = place ?? (try? FileDestination(destination)) else { return nil }
        return "\(Files.parent(of: path) ?? "/")/.\(Files.name(of: path)).pending"
    }

    /// Writes the text if it has changed, or if the destination has moved and has other contents. Files are replaced atomically where the
    /// system allows it. A pipe or device receives the text unless this process has already sent it.
    ///
    /// - Parameter timeout: how long a pipe or device may block.
    /// - Returns: true if the text was written.
    mutating func write(_ text: String, timeout: Duration = timeout) throws(TemplateError) -> Bool {
        let bytes = Array(text.utf8)
        let digest = Self.digest(bytes)
        if written == digest, !hasMoved() { return false }
        // A partial write must be repeated.
        written = nil
        let isNew: Bool
        do throws(SystemError) {
            let isFirst = place == nil
            let place = try FileDestination(destination)
            self.place = place
            switch place {
            case _ where place == (try? FileDestination(source)): throw SystemError("the template itself", code: 0)
            case .file(let path): isNew = try write(bytes, to: path, isFirst: isFirst)
            case .stream(let path):
                try Files.send(bytes, toStream: path, timeout: timeout)
                isNew = true
            case .output(let descriptor):
                try Files.send(bytes, to: descriptor, timeout: timeout)
                isNew = true
            case .other(let kind): throw SystemError(kind, code: 0)
            }
        } catch {
            throw TemplateError("cannot write \(destination): \(Self.reason(error))")
        }
        if isNew { isDue = true }
        written = digest
        isEdited = false
        let mark = DestinationStamp(destination)
        known = mark.isThere ? mark : nil
        return isNew
    }

    private mutating func write(_ bytes: [UInt8], to path: String, isFirst: Bool) throws(SystemError) -> Bool {
        let folder = Files.parent(of: path) ?? "/"
        ownership = FileOwnership(of: path) ?? ownership
        guard (try? Files.read(path)) != bytes else {
            // Without a marker file, it is unknown whether an earlier process ran the command.
            if isFirst, !Files.isWritableDirectory(folder) { isDue = true }
            return false
        }
        try Files.makeDirectory(folder)
        if !command.isEmpty, let mark, Files.isWritableDirectory(folder) { try Files.mark(mark) }
        try Files.renew(path, with: bytes, previous: ownership)
        return true
    }

    private static func digest(_ bytes: [UInt8]) -> Int {
        var hasher = Hasher()
        bytes.withUnsafeBytes { hasher.combine(bytes: $0) }
        return hasher.finalize()
    }

    private static func reason(_ error: SystemError) -> String {
        switch error.code {
        case 0: "it is \(error.call); the output needs a separate file"
        case ENXIO: "the pipe has no reader; the output will be written once a process opens it"
        case EPIPE: "the pipe's reader exited before the end of the output"
        case ETIMEDOUT: "its reader has stopped reading"
        case EACCES, EPERM: "\(error.reason): this process needs permission to write to the file, or to create files in its directory"
        default: error.reason
        }
    }

    /// Runs the command and waits for it.
    ///
    /// - Throws: if it cannot be started, fails, or is killed for exceeding `limit`.
    mutating func runCommand(limit: Duration = .seconds(300)) throws(TemplateError) {
        guard let program = command.first else { return }
        // The command may change or remove the file.
        defer { known = DestinationStamp(destination) }
        let words = command.joined(separator: " ")
        let process: pid_t
        do {
            process = try spawnProcess(program, Array(command.dropFirst()), environment: Environment.variables)
        } catch {
            throw TemplateError("cannot run '\(words)': \(error.reason)")
        }
        hasStartedCommand = true
        guard let status = waitForProcess(process, atMost: limit).status else {
            throw TemplateError("'\(words)' exited with an unknown status")
        }
        let signal = status & 0x7f
        guard status == 0 else {
            throw TemplateError(
                "'\(words)' " + (signal == 0 ? "failed with exit code \(status >> 8 & 0xff)" : "was killed by signal \(signal)"))
        }
        isDue = false
        if let mark { unlink(mark) }
    }
}
