import PatinaProtocol
import PatinaStore
import Synchronization

/// Streams database snapshots over the admin socket.
///
/// The response is one JSON frame, `{"Json":{"snapshot_bytes":N}}`, then raw frames of at most `SnapshotSource.pieceBytes` each and N bytes
/// in total (a `SnapshotHeader` and the content), then `"Success"`. Only one snapshot runs at a time, because each needs a copy of the
/// database on disk.
final class AdminSnapshots: Sendable {
    private let database: String
    private let isTaken = Mutex(false)

    init(database: String) { self.database = database }

    /// Blocks for as long as the disk and the receiver take.
    ///
    /// - Parameter send: called with the payload of each frame.
    /// - Returns: the final frame.
    func answer(_ send: ([UInt8]) throws -> Void) throws -> AdminResponse {
        let isFree = isTaken.withLock { isTaken in
            defer { isTaken = true }
            return !isTaken
        }
        guard isFree else { return .failure("another snapshot is being taken; try again later", code: .overloaded) }
        defer { isTaken.withLock { $0 = false } }
        let source: SnapshotSource
        do throws(BackupError) {
            source = try SnapshotSource(of: .file(database), temporaryFile: database + ".snapshot")
        } catch {
            return .failure(error.description, code: .commandFailed)
        }
        let total = source.header.byteCount + Int64(SnapshotHeader.encodedBytes)
        try send(AdminResponse.json(.members(("snapshot_bytes", .integer(total)))).json())
        try send(source.header.encoded)
        while let piece = try source.next(atMost: SnapshotSource.pieceBytes) { try send(piece) }
        return .success
    }
}

extension AdminClient {
    /// Receives a snapshot of the agent's database, without a timeout.
    ///
    /// - Parameter take: called with the stream (a `SnapshotHeader` and the content) in pieces of any size. If it throws, the command ends.
    /// - Throws: `Failure`, in particular for an incomplete stream, or what `take` throws.
    public func receiveSnapshot(_ take: @escaping @Sendable ([UInt8]) throws -> Void) async throws {
        try await converse { connection in
            try connection.ask(.snapshot)
            var left: Int64?
            while let frame = try connection.receive() {
                if let bytes = left, bytes > 0 {
                    guard Int64(frame.count) <= bytes else { throw Failure.broken("the agent sent more bytes than it announced") }
                    left = bytes - Int64(frame.count)
                    try take(frame)
                    continue
                }
                switch try AdminResponse(json: frame) {
                case .success where left == 0: return
                case .success: throw Failure.broken("the response contains no snapshot")
                case .failure(let message, _): throw Failure.refused(message)
                case .json(let document): left = document["snapshot_bytes"]?.integer
                case .log: break
                }
            }
            throw Failure.broken("the connection was closed before the snapshot was complete")
        }
    }
}
