import Glibc
import PatinaCore
import PatinaIO

/// Where the text of a template goes, and the command that tells others of it. The destination is found anew each time, because links,
/// mounts and directories change.
struct TemplateOutput {
    /// How long a pipe may have no reader, or one that reads nothing.
    static let patience = Duration.seconds(5)

    private let source: String
    private let destination: String
    private let command: [String]
    /// Where the text went last.
    private var place: FileDestination?
    /// How the destination looked when all was done.
    private var known: DestinationMark?
    /// The owner and mode that the file had last. A file that was deleted must not come back readable by more users.
    private var ownership: FileOwnership?
    /// Of the text that it got last; nil before the first, and after one that failed on its way.
    private var written: Int?
    /// Whether the file has been changed by hand or by another program, and was left so.
    private(set) var isEdited = false
    /// Whether the command has to run; nil: only the mark beside the file can tell.
    private var isDue: Bool?
    /// Whether the command has ever been started, however it ended.
    private(set) var hasStartedCommand = false

    init(_ rule: TemplateRule) {
        source = rule.source
        destination = rule.destination
        command = rule.command
    }

    /// What the file has now; nil when there is none, or something that cannot be read twice.
    var present: [UInt8]? {
        guard case .file(let path)? = try? FileDestination(destination) else { return nil }
        return try? Files.read(path)
    }

    /// Looks whether the destination is gone, or another one. One that was only edited stays as it is: whoever did that in an emergency
    /// knows more than the template.
    mutating func hasMoved() -> Bool {
        guard let known else { return true }
        ownership = FileOwnership(of: destination) ?? ownership
        switch known.change {
        case .none: return false
        case .moved: return true
        case .edited:
            self.known = DestinationMark(destination)
            isEdited = present.map(Self.digest) != written
            return false
        }
    }

    /// Has the next text written over what somebody edited.
    mutating func overruleEdits() { if case .file? = place { written = nil } }

    /// Whether the command has still to be run for what was written.
    var isPending: Bool { !command.isEmpty && (isDue ?? mark.map(Files.exists) ?? false) }

    /// A file beside the destination that is there while its command has not succeeded, so that a new process can tell.
    private var mark: String? {
        guard case .file(let path)? = place ?? (try? FileDestination(destination)) else { return nil }
        return "\(Files.parent(of: path) ?? "/")/.\(Files.name(of: path)).pending"
    }

    /// Writes the text if it is a new one, or if the destination has moved and has another one. Whoever reads a file has all of the old or
    /// all of the new, where the system allows that; a pipe or a device gets what it has not got from here.
    ///
    /// - Parameter patience: how long a pipe or a device may take nothing.
    /// - Returns: whether it was written.
    mutating func write(_ text: String, patience: Duration = patience) throws(TemplateFault) -> Bool {
        let bytes = Array(text.utf8)
        let digest = Self.digest(bytes)
        if written == digest, !hasMoved() { return false }
        // What gets there in part has to be written again.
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
                try Files.send(bytes, toStream: path, timeout: patience)
                isNew = true
            case .output(let descriptor):
                try Files.send(bytes, to: descriptor, timeout: patience)
                isNew = true
            case .other(let kind): throw SystemError(kind, code: 0)
            }
        } catch {
            throw TemplateFault("cannot write \(destination): \(Self.reason(error))")
        }
        if isNew { isDue = true }
        written = digest
        isEdited = false
        let mark = DestinationMark(destination)
        known = mark.isThere ? mark : nil
        return isNew
    }

    private mutating func write(_ bytes: [UInt8], to path: String, isFirst: Bool) throws(SystemError) -> Bool {
        let folder = Files.parent(of: path) ?? "/"
        ownership = FileOwnership(of: path) ?? ownership
        guard (try? Files.read(path)) != bytes else {
            // Where no mark can be made, nobody knows whether an earlier process got as far as the command.
            if isFirst, !Files.isWritableDirectory(folder) { isDue = true }
            return false
        }
        try Files.makeDirectory(folder)
        if !command.isEmpty, let mark, Files.isWritableDirectory(folder) { try Files.mark(mark) }
        try Files.renew(path, with: bytes, former: ownership)
        return true
    }

    private static func digest(_ bytes: [UInt8]) -> Int {
        var hasher = Hasher()
        bytes.withUnsafeBytes { hasher.combine(bytes: $0) }
        return hasher.finalize()
    }

    private static func reason(_ error: SystemError) -> String {
        switch error.code {
        case 0: "it is \(error.call), and the text belongs into a file of its own"
        case ENXIO: "nobody reads from this pipe; it gets its text once a program does"
        case EPIPE: "who reads from this pipe has ended before the end of the text"
        case ETIMEDOUT: "who reads from it takes nothing more"
        case EACCES, EPERM: "\(error.reason): this process needs the right to write to the file, or to make files in its folder"
        default: error.reason
        }
    }

    /// Runs the command and waits for it.
    ///
    /// - Throws: when it could not be started, failed, or took longer than `limit`, after which it is ended.
    mutating func runCommand(limit: Duration = .seconds(300)) throws(TemplateFault) {
        guard let program = command.first else { return }
        // It may well change the file itself, or take it away.
        defer { known = DestinationMark(destination) }
        let words = command.joined(separator: " ")
        let process: pid_t
        do {
            process = try spawnProcess(program, Array(command.dropFirst()), environment: Environment.variables)
        } catch {
            throw TemplateFault("cannot run '\(words)': \(error.reason)")
        }
        hasStartedCommand = true
        guard let status = waitForProcess(process, atMost: limit).status else {
            throw TemplateFault("'\(words)' ended, and the system does not tell how")
        }
        let signal = status & 0x7f
        guard status == 0 else {
            throw TemplateFault(
                "'\(words)' " + (signal == 0 ? "failed with exit code \(status >> 8 & 0xff)" : "was ended by signal \(signal)"))
        }
        isDue = false
        if let mark { unlink(mark) }
    }
}
