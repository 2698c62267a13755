import CZstd
import PatinaProtocol

/// Trains a zstd dictionary on sample messages. It takes about 100 ms, so it must not run on an event loop.
struct DictionaryTraining: Sendable {
    /// Bodies of broadcast messages, in arrival order.
    var samples: [[UInt8]]
    /// The actors that may write, in ascending order.
    var actors: [ActorID] = []
    /// The dictionary currently in use.
    var incumbent: [UInt8]?
    var level: Int

    /// Returns the new dictionary only if it saves 5 % over the current one on held-out samples, because it must be sent to every node. For
    /// the same reason the actor IDs are included only if they save another 5 %.
    func run() -> [UInt8]? {
        let (seen, unseen) = (samples.dropLast(samples.count / 8).map(Self.packed)[...], samples.suffix(samples.count / 8))
        guard let trained = train(on: seen) else { return nil }
        let codec = BlockCodec(level: level)
        func cost(_ dictionary: CompressionDictionary?) -> Int {
            unseen.reduce(0) { $0 + (codec.compress($1[...], with: dictionary, packing: true)?.bytes.count ?? $1.count) }
        }
        func beats(_ one: CompressionDictionary, _ other: CompressionDictionary?) -> Bool { cost(one) * 20 < cost(other) * 19 }
        // The trainer takes its content from the first three quarters, so the last quarter gives unbiased entropy tables.
        let best = addActors(to: trained, codesFor: seen.suffix(seen.count / 4)).flatMap { beats($0, trained) ? $0 : nil } ?? trained
        return beats(best, incumbent.flatMap(CompressionDictionary.init)) ? best.bytes : nil
    }

    /// The sample as zstd will see it. Releases without packed digits can still use the resulting dictionary.
    private static func packed(_ sample: [UInt8]) -> [UInt8] {
        withUnsafeTemporaryAllocation(byteCount: sample.count, alignment: 1) { scratch in
            sample.withUnsafeBytes { PackedDigits.pack($0, into: scratch).map(Array.init) } ?? sample
        }
    }

    private func train(on samples: ArraySlice<[UInt8]>) -> CompressionDictionary? {
        let joined = samples.reduce(into: [UInt8]()) { $0 += $1 }
        var bytes = [UInt8](repeating: 0, count: min(CompressionLimits.trainedBytes, joined.count / 4))
        let count = ZDICT_trainFromBuffer(&bytes, bytes.count, joined, samples.map(\.count), UInt32(samples.count))
        return ZDICT_isError(count) == 0 ? CompressionDictionary(Array(bytes.prefix(count))) : nil
    }

    /// Adds the actor IDs to a dictionary. Every chunk contains its actor's 16 random bytes, but the trainer keeps whole rows and so covers
    /// only a few hundred actors.
    private func addActors(to trained: CompressionDictionary, codesFor samples: ArraySlice<[UInt8]>) -> CompressionDictionary? {
        let header = ZDICT_getDictHeaderSize(trained.bytes, trained.bytes.count)
        guard !actors.isEmpty, ZDICT_isError(header) == 0 else { return nil }
        // The rows come last, because they are referenced most often and shorter offsets take fewer bits.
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

/// Collects sample messages and decides when to train. It is driven by messages and has no timer, since an idle cluster gains nothing from
/// a dictionary.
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

    /// Adds a sample, and returns all samples when it is time to train. The caller must then call `rest`.
    ///
    /// All nodes see the same rows and have enough samples at the same moment. Each therefore waits in proportion to the logarithm of its
    /// `rank`. The first few nodes train, even if only some compress, and the others receive their dictionary meanwhile.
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

    /// Starts the backoff after a training, or after a new dictionary arrived.
    mutating func rest(now: Instant) {
        // Several dictionaries in quick succession count as one event.
        if case .resting = state { return }
        state = .resting(until: now + pause)
        pause = min(pause * 4, CompressionLimits.trainingPauses.upperBound)
        (samples, bytes, wanted) = ([], 0, CompressionLimits.samples)
    }
}
