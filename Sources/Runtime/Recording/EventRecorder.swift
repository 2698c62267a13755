import PatinaIO
import PatinaLogging
import PatinaProtocol

#if canImport(Glibc)
    import Glibc
#elseif canImport(Musl)
    import Musl
#else
    import Darwin
#endif

/// Records a node's events and effects to an event log, on a dedicated thread.
///
/// The event loop encodes each event into memory, which takes a few microseconds, and never blocks. If the disk falls too far behind or the
/// file reaches its size limit, the recording stops and the node continues. Both the event log and the agent's log record the reason.
final class EventRecorder: Sendable {
    /// The thread is woken when this many bytes are buffered. Less is written after the flush period.
    private static let pieceBytes = 256 * 1_024

    private struct State: Sendable {
        var writer: EventLogWriter?
        var hasBegun = false
        /// Nothing more will be written once the writer is empty.
        var isOver = false
        var events: UInt64 = 0
    }

    private enum Work: Sendable {
        case write([UInt8])
        /// The last bytes, and why the recording stopped.
        case end([UInt8], EventLogRecord.End?, events: UInt64, hasBegun: Bool)
    }

    private let configuration: RecordingConfiguration
    private let logger: Logger
    /// The path of the event log.
    let path: String
    private let state = Monitor(State())
    private let stopped = OneShot<Void>()

    /// Creates the file and starts the thread that writes it.
    ///
    /// - Throws: `RuntimeError.recording` if the directory cannot be written.
    convenience init(_ configuration: RecordingConfiguration, logger: Logger) throws(RuntimeError) {
        self.init(configuration, file: try EventLogFile(in: configuration.directory), logger: logger)
    }

    init(_ configuration: RecordingConfiguration, file: EventLogFile, logger: Logger) {
        self.configuration = configuration
        self.logger = logger
        path = file.path
        startThread(named: "patina-recorder") { [self] in
            run(file)
            file.close()
            stopped.complete(())
        }
    }

    // MARK: On the event loop

    /// Writes the header when the node starts.
    func begin(
        _ node: NodeConfiguration, ledger: VersionLedger, members: [MemberRecord], absentVersions: [UInt8] = [], wall: Int64, now: Instant
    ) {
        var header = EventLogHeader(
            build: configuration.build, wall: wall, start: now, detail: configuration.detail, configuration: node, ledger: ledger,
            members: members)
        header.absentVersions = absentVersions
        let limit = configuration.limitBytes
        state.withLockSignalling { state in
            state.writer = EventLogWriter(header, limitBytes: limit)
            state.hasBegun = true
            state.isOver = state.isOver || state.writer == nil
        }
    }

    /// Records an event that the node has handled.
    func append(_ event: Event, now: Instant, effects: [Effect]) {
        let isUrgent = state.withLock { state in
            guard !state.isOver, state.writer != nil else { return false }
            if state.writer?.count ?? 0 > configuration.waitingBytes {
                state.writer?.finish(.diskTooSlow)
                state.isOver = true
            } else if state.writer?.append(event, now: now, effects: effects) == true {
                state.events += 1
            } else {
                state.isOver = true
            }
            return state.isOver || state.writer?.count ?? 0 >= Self.pieceBytes
        }
        if isUrgent { state.withLockSignalling { _ in } }
    }

    /// Ends the recording when the node stops.
    func end() {
        state.withLockSignalling { state in
            state.writer?.finish(.shutdown)
            state.isOver = true
        }
    }

    // MARK: Off the event loop

    /// Ends the recording, and waits until everything is written; false when that took longer than `duration`.
    func close(atMost duration: Duration) async -> Bool {
        end()
        return await stopped.wait(atMost: duration) != nil
    }

    /// Deletes the file, because the node failed to start.
    func discard(atMost duration: Duration) async {
        _ = await close(atMost: duration)
        unlink(path)
    }

    private func run(_ file: EventLogFile) {
        var bytes = 0
        while true {
            let work = next()
            let piece: [UInt8]
            switch work {
            case .write(let part), .end(let part, _, _, _): piece = part
            }
            if let reason = file.write(piece) {
                state.withLock { $0.isOver = true }
                logger.error(
                    "recording stopped: the event log cannot be written", metadata: ["file": "\(file.path)", "reason": "\(reason)"])
                return
            }
            bytes += piece.count
            guard case .end(_, let end, let events, let hasBegun) = work else { continue }
            guard hasBegun else { return }
            let metadata: Logger.Metadata = ["file": "\(file.path)", "events": "\(events)", "bytes": "\(bytes)"]
            switch end {
            case .shutdown: logger.info("the recording is complete", metadata: metadata)
            case .limitReached, .diskTooSlow, .recordTooLarge, nil:
                let words = end?.words ?? "the header exceeds the size limit"
                logger.warning("recording stopped: \(words); the node continues", metadata: metadata)
            }
            return
        }
    }

    /// Waits until enough is buffered, the flush period has passed, or the recording has ended.
    private func next() -> Work {
        while true {
            let deadline = Instant.now + configuration.flushPeriod
            let work = state.waitWithDeadline { state -> Monitor<State>.Outcome<Work> in
                if state.isOver {
                    return .done(.end(state.writer?.take() ?? [], state.writer?.end, events: state.events, hasBegun: state.hasBegun))
                }
                guard let waiting = state.writer?.count, waiting >= Self.pieceBytes || waiting > 0 && Instant.now >= deadline else {
                    return .waiting(until: deadline)
                }
                return .done(.write(state.writer?.take() ?? []))
            }
            if let work { return work }
        }
    }
}
