import Glibc
import PatinaCore
import PatinaIO

/// How a destination looked when its text was right, and what has become of it since.
struct DestinationMark {
    enum Change {
        case none
        /// The same file in the same place has been changed: by hand, or by another program.
        case edited
        /// It is gone, or another one: behind a link that was set anew, in a folder that was replaced or mounted.
        case moved
    }

    private let path: String
    private let place: FileDestination?
    private let file: FileMark
    private let folder: FileMark

    init(_ path: String) {
        self.path = path
        place = try? FileDestination(path)
        file = FileMark(path)
        if case .file(let path)? = place { folder = FileMark(Files.parent(of: path) ?? "/") } else { folder = .none }
    }

    /// Whether there was a destination at all.
    var isThere: Bool { file != .none }

    /// What a look at the destination finds now.
    var change: Change {
        if isThere, FileMark(path) == file { return .none }
        let now = DestinationMark(path)
        guard now.isThere else {
            // Its command may have taken it away. While its whole folder is gone, somebody is at work there.
            return isThere && Files.exists(Files.parent(of: path) ?? "/") ? .moved : .none
        }
        guard now.place == place, now.folder == folder, now.file.device == file.device else { return .moved }
        return switch place {
        case .file: .edited
        // A file that is standard output grows with all that the process says.
        case .output: .none
        default: .moved
        }
    }
}

/// When a destination is looked at again: ever less often while somebody else keeps moving it, so that two do not chase each other.
struct DestinationLooks {
    static let pauses = Duration.seconds(2)...Duration.seconds(300)

    private var pause = pauses.lowerBound
    private var next = Instant.zero

    /// Whether a look at this time finds that the destination has moved.
    mutating func findsMove(at now: Instant, _ hasMoved: () -> Bool) -> Bool {
        guard now >= next else { return false }
        let isMoved = hasMoved()
        pause = isMoved ? min(pause * 2, Self.pauses.upperBound) : Self.pauses.lowerBound
        next = now + pause
        return isMoved
    }
}
