import CZstd
import PatinaProtocol

/// Makes a dictionary of messages. Takes a tenth of a second or so: no work for an event loop.
struct DictionaryTraining: Sendable {
    /// Bodies of broadcast messages, in the order in which they came.
    var samples: [[UInt8]]
    /// The dictionary that is used now.
    var rival: [UInt8]?
    var level: Int

    /// Nil unless the new one saves a twentieth of what is sent now, on the last messages, which it has not seen: every node has to be
    /// sent it.
    func run() -> [UInt8]? {
        let (seen, unseen) = (samples.dropLast(samples.count / 8), samples.suffix(samples.count / 8))
        let joined = seen.reduce(into: [UInt8]()) { $0 += $1 }
        var bytes = [UInt8](repeating: 0, count: min(CompressionLimits.trainedBytes, joined.count / 4))
        let count = ZDICT_trainFromBuffer(&bytes, bytes.count, joined, seen.map(\.count), UInt32(seen.count))
        guard ZDICT_isError(count) == 0, let trained = CompressionDictionary(Array(bytes.prefix(count))) else { return nil }
        let codec = BlockCodec(level: level)
        func cost(_ dictionary: CompressionDictionary?) -> Int {
            unseen.reduce(0) { $0 + (codec.compress($1[...], with: dictionary)?.count ?? $1.count) }
        }
        return cost(trained) * 20 < cost(rival.flatMap(CompressionDictionary.init)) * 19 ? trained.bytes : nil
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
