import CZstd
import PatinaProtocol

/// Makes a dictionary of messages. Takes a tenth of a second or so: no work for an event loop.
struct DictionaryTraining: Sendable {
    /// Bodies of broadcast messages, in the order in which they came.
    var samples: [[UInt8]]
    /// Who may write, ascending.
    var actors: [ActorID] = []
    /// The dictionary that is used now.
    var rival: [UInt8]?
    var level: Int

    /// Nil unless the new one saves a twentieth of what is sent now, on the last messages, which it has not seen: every node has to be
    /// sent it. For the same reason it has the actors only where those save another twentieth.
    func run() -> [UInt8]? {
        let (seen, unseen) = (samples.dropLast(samples.count / 8).map(Self.packed)[...], samples.suffix(samples.count / 8))
        guard let trained = train(on: seen) else { return nil }
        let codec = BlockCodec(level: level)
        func cost(_ dictionary: CompressionDictionary?) -> Int {
            unseen.reduce(0) { $0 + (codec.compress($1[...], with: dictionary, packing: true)?.bytes.count ?? $1.count) }
        }
        func beats(_ one: CompressionDictionary, _ other: CompressionDictionary?) -> Bool { cost(one) * 20 < cost(other) * 19 }
        // The trainer takes its content from the first three quarters, so the last one shows what other rows leave to be coded.
        let best = addActors(to: trained, codesFor: seen.suffix(seen.count / 4)).flatMap { beats($0, trained) ? $0 : nil } ?? trained
        return beats(best, rival.flatMap(CompressionDictionary.init)) ? best.bytes : nil
    }

    /// As zstd will see it. Builds that pack no digits can use such a dictionary too.
    private static func packed(_ sample: [UInt8]) -> [UInt8] {
        withUnsafeTemporaryAllocation(byteCount: sample.count, alignment: 1) { room in
            sample.withUnsafeBytes { PackedDigits.pack($0, into: room).map(Array.init) } ?? sample
        }
    }

    private func train(on samples: ArraySlice<[UInt8]>) -> CompressionDictionary? {
        let joined = samples.reduce(into: [UInt8]()) { $0 += $1 }
        var bytes = [UInt8](repeating: 0, count: min(CompressionLimits.trainedBytes, joined.count / 4))
        let count = ZDICT_trainFromBuffer(&bytes, bytes.count, joined, samples.map(\.count), UInt32(samples.count))
        return ZDICT_isError(count) == 0 ? CompressionDictionary(Array(bytes.prefix(count))) : nil
    }

    /// Every chunk names its actor by 16 random bytes. The trainer keeps whole rows, and so has room for a few hundred actors only.
    private func addActors(to trained: CompressionDictionary, codesFor samples: ArraySlice<[UInt8]>) -> CompressionDictionary? {
        let header = ZDICT_getDictHeaderSize(trained.bytes, trained.bytes.count)
        guard !actors.isEmpty, ZDICT_isError(header) == 0 else { return nil }
        // The rows come last: they are referred to most often, and what is near takes fewer bits.
        var content = ByteWriter()
        for actor in actors.prefix(CompressionLimits.trainedActors) { content.write(actor) }
        content.write(contentsOf: trained.bytes.dropFirst(header))
        let joined = samples.reduce(into: [UInt8]()) { $0 += $1 }
        var bytes = [UInt8](repeating: 0, count: CompressionLimits.dictionaryBytes)
        let count = ZDICT_finalizeDictionary(
            &bytes, bytes.count, content.bytes, content.count, joined, samples.map(\.count), UInt32(samples.count), ZDICT_params_t())
        return ZDICT_isError(count) == 0 ? CompressionDictionary(Array(bytes.prefix(count))) : nil
    }
}

/// Collects the messages that a dictionary is trained on, and says when. Messages drive it: where none flow, nothing is to be gained.
struct DictionarySamples {
    private enum State {
        case resting(until: Instant)
        case collecting
        case waiting(until: Instant)
        case training
    }

    private var state = State.collecting
    private var samples: [[UInt8]] = []
    private var bytes = 0
    private var wanted = CompressionLimits.firstSamples
    private var pause = CompressionLimits.trainingPauses.lowerBound

    /// Returns the samples when it is time to train; `rest` must follow.
    ///
    /// All nodes see the same rows and have enough of them at the same moment. So each waits by the logarithm of its `rank` among the
    /// members: the first few train, also when only some compress, and the others are given their dictionary meanwhile.
    mutating func add(_ body: ArraySlice<UInt8>, now: Instant, rank: () -> Int) -> [[UInt8]]? {
        switch state {
        case .resting(let until): if until <= now { state = .collecting }
        case .collecting:
            let sample = Array(body.prefix(CompressionLimits.sampleBytes))
            samples.append(sample)
            bytes += sample.count
            guard samples.count >= wanted || bytes >= CompressionLimits.allSampleBytes else { break }
            state = .waiting(until: now + CompressionLimits.trainingStep * (Int.bitWidth - rank().leadingZeroBitCount))
        case .waiting(let until):
            guard until <= now else { break }
            state = .training
            return samples
        case .training: break
        }
        return nil
    }

    /// A training has ended, or there is a new dictionary.
    mutating func rest(now: Instant) {
        // Several dictionaries that come one after the other are one occasion.
        if case .resting = state { return }
        state = .resting(until: now + pause)
        pause = min(pause * 4, CompressionLimits.trainingPauses.upperBound)
        (samples, bytes, wanted) = ([], 0, CompressionLimits.samples)
    }
}
