/// The limits and intervals of peer compression. See `Sources/Runtime/compression.md`.
enum CompressionLimits {
    /// The input size of one piece. It is below zstd's 128 KiB block size, because newer zstd releases split a full block in two.
    static let pieceBytes = 127 << 10
    /// The size of a piece on the wire. The node gets none of its bytes until it is complete.
    static let sentPieceBytes = 48 << 10
    /// While a piece is arriving, the node gets an empty event this often, so that it does not time out the session.
    static let progressInterval = Duration.milliseconds(500)
    /// Messages and writes shorter than this are not worth compressing.
    static let leastBytes = 48
    /// The highest zstd level between nodes. Compression runs on the event loop, which higher levels would block for seconds.
    static let level = 9
    /// How many compressed messages of one event are cached for further receivers.
    static let rememberedMessages = 128
    /// Messages of at least this size share their compressed form if they differ only in the first `headBytes`.
    static let sharedBytes = 1 << 10
    static let headBytes = 96

    /// The maximum size of any dictionary; the size of the row data in a locally trained one; the number of actor IDs added to that.
    static let dictionaryBytes = 256 << 10
    static let trainedBytes = 96 << 10
    static let trainedActors = 8_192
    /// The maximum number of dictionaries that are loaded from files; trained or received from peers; requested at one time.
    static let givenDictionaries = 16
    static let learnedDictionaries = 8
    static let wantedDictionaries = 8
    /// The rate at which dictionaries are sent.
    static let dictionariesPerSecond: Int64 = 32
    /// A dictionary that has been unused for this long may be evicted.
    static let idleDictionary = Duration.seconds(60)
    /// The timeout before a requested dictionary is requested from another peer.
    static let dictionaryTimeout = Duration.seconds(5)
    /// The backoff between unanswered offers. It doubles each time.
    static let offerPauses = Duration.seconds(1)...Duration.seconds(64)

    /// The number of samples for the first dictionary and for later ones; the maximum size of one sample and of all.
    static let firstSamples = 256
    static let samples = 2_048
    static let sampleBytes = 4 << 10
    static let allSampleBytes = 768 << 10
    /// The delay before training, per doubling of the node's rank among the members.
    static let trainingStep = Duration.seconds(3)
    /// The backoff before samples are collected for a better dictionary. It quadruples each time.
    static let trainingPauses = Duration.seconds(60)...Duration.seconds(3_600)
}
