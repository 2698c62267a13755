import PatinaProtocol
import PatinaSimScenario

/// Reads the records of an event log from memory, or incrementally from a file.
struct LoggedRecords {
    enum Source {
        case bytes([UInt8])
        case file(FilePieces)
        case exhausted
    }

    private var source: Source
    private var reader = EventLogReader()

    init(_ source: Source) { self.source = source }

    /// The number of bytes that do not form a complete record. At the end of the log, these were truncated by a kill.
    var unread: Int { reader.unread }
    /// Where the next record begins.
    var consumed: Int { reader.consumed }

    /// The next record; nil at the end.
    mutating func next() throws(NodeReplayError) -> EventLogRecord? {
        while true {
            do throws(EventLogError) {
                if let record = try reader.next() { return record }
            } catch {
                throw .log(error)
            }
            switch source {
            case .bytes(let bytes):
                reader.feed(bytes)
                source = .exhausted
            case .file(let file):
                do throws(FileAccess.Failure) {
                    guard let piece = try file.next() else {
                        source = .exhausted
                        return nil
                    }
                    reader.feed(piece)
                } catch {
                    throw .unreadable(error.reason)
                }
            case .exhausted: return nil
            }
        }
    }
}
