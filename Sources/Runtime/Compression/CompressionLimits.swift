/// Every bound of compression, by name: `docs/internals/compression.md`.
enum CompressionLimits {
    /// Bytes that are compressed together. Less than the 128 KiB of a block of zstd, which newer releases cut in two when it is full.
    static let pieceBytes = 127 << 10
    /// Bytes of a piece on the wire. The node gets nothing of it before all has come, and gives up on a session that brings nothing.
    static let sentPieceBytes = 48 << 10
    /// Bytes of a message or a write below which there is nothing to gain.
    static let leastBytes = 48
    /// The highest level between nodes. They compress on the event loop, which the levels above would hold up for seconds.
    static let level = 9
    /// Messages of one event whose compressed form is kept for their next receiver.
    static let rememberedMessages = 128
    /// Messages of at least so many bytes share what is compressed when they differ in no more than their first ones.
    static let sharedBytes = 1 << 10
    static let headBytes = 96

    /// Bytes of any dictionary, and of the rows in one that is trained here; the actors that it has besides.
    static let dictionaryBytes = 256 << 10
    static let trainedBytes = 96 << 10
    static let trainedActors = 8_192
    /// Dictionaries that are read from files; those that were trained here or came from peers; those that are asked for at a time.
    static let givenDictionaries = 16
    static let learnedDictionaries = 8
    static let wantedDictionaries = 8
    /// Dictionaries that are sent in a second.
    static let dictionariesPerSecond: Int64 = 32
    /// A dictionary that nobody has used for so long may make room for another.
    static let idleDictionary = Duration.seconds(60)
    /// Until another peer is asked for a dictionary that has not come.
    static let dictionaryPatience = Duration.seconds(5)
    /// Until an offer without an answer is repeated: doubled each time.
    static let offerPauses = Duration.seconds(1)...Duration.seconds(64)

    /// Messages that the first dictionary is trained on, and later ones; the bytes of one, and of all.
    static let firstSamples = 256
    static let samples = 2_048
    static let sampleBytes = 4 << 10
    static let allSampleBytes = 768 << 10
    /// What a node waits before it trains, for each doubling of its place among the members.
    static let trainingStep = Duration.seconds(3)
    /// Until messages are collected for a better dictionary: four times as long each time.
    static let trainingPauses = Duration.seconds(60)...Duration.seconds(3_600)
}
