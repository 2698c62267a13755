import Glibc
import PatinaCore
import PatinaIO

/// Records the state of a destination after it was written, in order to detect later edits, deletion or replacement.
struct DestinationStamp {
    enum Change {
        case none
        /// The file was modified in place, by hand or by another program.
        case edited
        /// The file was deleted or replaced, for example through a changed symlink, a replaced directory or a new mount.
        case moved
    }

    private let path: String
    private let place: FileDestination?
    private let file: FileStamp
    private let folder: FileStamp

    init(_ path: String) {
        self.path = path
        place = try? FileDestination(path)
        file = FileStamp(path)
        if case .file(let path)? = place { folder = FileStamp(Files.parent(of: path) ?? "/") } else { folder = .none }
    }

    /// Whether there was a destination at all.
    var isThere: Bool { file != .none }

    /// How the destination has changed since it was recorded.
    var change: Change {
        if isThere, FileStamp(path) == file { return .none }
        let now = DestinationStamp(path)
        guard now.isThere else {
            // The template's command may have removed the file. If the whole directory is missing, wait until it returns.
            return isThere && Files.exists(Files.parent(of: path) ?? "/") ? .moved : .none
        }
        guard now.place == place, now.folder == folder, now.file.device == file.device else { return .moved }
        return switch place {
        case .file: .edited
        // A file that is standard output grows with everything that the process prints.
        case .output: .none
        default: .moved
        }
    }
}

/// Schedules the checks of a destination. It backs off while another program keeps replacing the file, so that the two do not race.
struct DestinationPoller {
    static let pauses = Duration.seconds(2)...Duration.seconds(300)

    private var pause = pauses.lowerBound
    private var next = Instant.zero

    /// True if a check is due and finds that the destination has moved.
    mutating func findsMove(at now: Instant, _ hasMoved: () -> Bool) -> Bool {
        guard now >= next else { return false }
        let isMoved = hasMoved()
        pause = isMoved ? min(pause * 2, Self.pauses.upperBound) : Self.pauses.lowerBound
        next = now + pause
        return isMoved
    }
}
