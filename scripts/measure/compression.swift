// Compiled and run by compression.sh.

import Glibc

let (level, rowCount, rowsPerWrite) = (5, 9_000, 900)

/// Microseconds of this thread for each row: the median of five runs.
func time(_ work: () throws -> Void) rethrows -> String {
    func now() -> Double {
        var time = timespec()
        clock_gettime(CLOCK_THREAD_CPUTIME_ID, &time)
        return Double(time.tv_sec) * 1e6 + Double(time.tv_nsec) / 1e3
    }
    var times: [Double] = []
    for _ in 0..<5 {
        let start = now()
        try work()
        times.append(now() - start)
    }
    return rounded(times.sorted()[2] / Double(rowCount))
}

func rounded(_ value: Double, _ rule: FloatingPointRoundingRule = .toNearestOrEven) -> String { "\((value * 10).rounded(rule) / 10)" }

func report(_ what: String, raw: [[UInt8]], sent: [[UInt8]], _ times: String...) {
    let (before, after) = (raw.reduce(0) { $0 + $1.count }, sent.reduce(0) { $0 + $1.count })
    let sizes = ["\(before / rowCount)", "\(after / rowCount)", rounded(Double(before) / Double(after), .down)]
    print("| \(([what] + sizes + times).joined(separator: " | ")) |")
}

print("| hosts | ids | rows travel | bytes a row | sent | times fewer | µs to compress | µs to read |")
print("|---:|---|---|---:|---:|---:|---:|---:|")
for (hosts, hasRandomIDs) in [(30, false), (1_000, false), (30, true), (1_000, true)] {
    var rows = DiscoveryRows(hosts: hosts, hasRandomIDs: hasRandomIDs)
    let samples = (0..<CompressionLimits.samples).map { _ in Array(rows.message().dropFirst(Envelope.overhead)) }
    let dictionary = DictionaryTraining(samples: samples, actors: rows.actors, rival: nil, level: level).run().flatMap(CompressionDictionary.init)
    let format = CompressedFormat(cluster: 0, level: level)
    let title = "\(hosts) | \(hasRandomIDs ? "random" : "name and port")"

    let messages = (0..<rowCount).map { _ in rows.message() }
    var (sent, read, memory) = ([[UInt8]](), [[UInt8]](), CompressedMessages())
    var writing = time {
        sent = messages.map { message in
            memory.removeAll()
            return memory.compress(message, with: dictionary, packing: true, in: format)
        }
    }
    var reading = try time { read = try sent.map { try format.decompress($0, limit: .max) { _ in dictionary } ?? [] } }
    precondition(read == messages)
    report("\(title) | one a message", raw: messages, sent: sent, writing, reading)

    let answers = (0..<rowCount / rowsPerWrite).map { _ in rows.answer(rows: rowsPerWrite) }
    writing = time {
        sent = answers.map { answer in
            var pieces: [UInt8] = []
            format.writePieces(of: answer[...], packing: true, to: &pieces)
            return pieces
        }
    }
    reading = try time {
        read = try sent.map { bytes in
            var (rest, answer) = (bytes[...], [UInt8]())
            while let piece = try format.readPiece(from: &rest) { answer += piece }
            return answer
        }
    }
    precondition(read == answers)
    report("\(title) | in answers of sync", raw: answers, sent: sent, writing, reading)
}
