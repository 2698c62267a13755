import PatinaProtocol

/// Where and how a node records its event log (`Sources/Protocol/event-log.md`).
public struct RecordingConfiguration: Hashable, Sendable {
    /// Created if it is missing. Each run of a node adds one file and leaves the others alone.
    public var directory: String
    /// The name and version of the program, for readers of the log.
    public var build: String
    /// The maximum size of one file. The recording stops there, and the node continues.
    public var limitBytes = 4 * 1_024 * 1_024 * 1_024
    /// How much of the effects is kept.
    public var detail: EventLogHeader.EffectDetail = .whole
    /// The maximum number of buffered bytes. If the disk falls further behind, the recording stops, and the node continues.
    public var waitingBytes = 64 * 1_024 * 1_024
    /// A killed process loses at most this much of its recording.
    public var flushPeriod = Duration.milliseconds(100)

    public init(directory: String, build: String) {
        self.directory = directory
        self.build = build
    }
}
