// Compiled and run by compression.sh.

import Glibc

let (level, rowCount) = (5, 9_000)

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

/// The same chunk as the regional trees carry it among so many hosts: each gateway, and one in eight of the others, has a duty.
func routed(_ message: [UInt8], among actors: [ActorID], number: Int, using random: inout Random) throws -> [UInt8] {
    var reader = ByteReader(message.dropFirst(Envelope.overhead + 1))
    let (regions, place) = (8, random.below(actors.count))
    var head = RoutedHead(route: ChunkRoute(tree: random.below(2) == 0 ? .first : .second, duty: .none), ticket: nil, count: 1)
    if place < regions {
        head.route.duty = .region(actors[place].high)
    } else if actors.count > 16 * regions, place % 8 == 0 {
        head.route.duty = .span(ChunkRoute.Span(start: actors[place - 8], end: actors[place]))
    }
    if head.route.duty != .none {
        let sender = Address(ipv4: 0x0A00_0000 + UInt32(random.below(actors.count)), port: 8_787)
        head.ticket = Ticket(address: sender, number: UInt64(86_400_000_000 + number * 100_000 + random.below(100_000)))
    }
    let chunk = try reader.readBytes()
    var writer = Envelope(cluster: 0, kind: .broadcast).writer()
    writer.write(8 as UInt8)
    writer.writeRecord { record in
        head.write(to: &record)
        record.write(contentsOf: chunk)
    }
    return writer.bytes
}

/// On the messages that are not measured.
func trained(on all: [[UInt8]], actors: [ActorID]) -> CompressionDictionary? {
    let samples = all.dropLast(rowCount).map { Array($0.dropFirst(Envelope.overhead)) }
    return DictionaryTraining(samples: samples, actors: actors, rival: nil, level: level).run().flatMap(CompressionDictionary.init)
}

func measure(_ what: String, messages all: [[UInt8]], with dictionary: CompressionDictionary?, in format: CompressedFormat) throws {
    let messages = Array(all.suffix(rowCount))
    var (sent, read, memory) = ([[UInt8]](), [[UInt8]](), CompressedMessages())
    let writing = time {
        sent = messages.map { message in
            memory.removeAll()
            return memory.compress(message, with: dictionary, packing: true, in: format)
        }
    }
    let reading = try time { read = try sent.map { try format.decompress($0, limit: .max) { _ in dictionary } ?? [] } }
    precondition(read == messages)
    report(what, raw: messages, sent: sent, writing, reading)
}

func measure(_ what: String, answers: [[UInt8]], with dictionary: CompressionDictionary?, in format: CompressedFormat) throws {
    var (sent, read) = ([[UInt8]](), [[UInt8]]())
    let writing = time {
        sent = answers.map { answer in
            var pieces: [UInt8] = []
            format.writePieces(of: answer[...], with: dictionary, packing: true, to: &pieces)
            return pieces
        }
    }
    let reading = try time {
        read = try sent.map { bytes in
            var (rest, answer) = (bytes[...], [UInt8]())
            while case .content(let piece)? = try format.readPiece(from: &rest, mentioned: dictionary) { answer += piece }
            return answer
        }
    }
    precondition(read == answers)
    report(what, raw: answers, sent: sent, writing, reading)
}

print("| hosts | ids | rows travel | bytes a row | sent | times fewer | µs to compress | µs to read |")
print("|---:|---|---|---:|---:|---:|---:|---:|")
for (hosts, hasRandomIDs) in [(30, false), (1_000, false), (30, true), (1_000, true)] {
    var rows = DiscoveryRows(hosts: hosts, hasRandomIDs: hasRandomIDs)
    var random = Random(seed: 1)
    let (format, actors) = (CompressedFormat(cluster: 0, level: level), rows.actors)
    let title = "\(hosts) | \(hasRandomIDs ? "random" : "name and port")"

    let messages = (0..<CompressionLimits.samples + rowCount).map { _ in rows.message() }
    let dictionary = trained(on: messages, actors: actors)
    try measure("\(title) | one a message", messages: messages, with: dictionary, in: format)
    let withRoutes = try messages.enumerated().map { try routed($1, among: actors, number: $0, using: &random) }
    try measure("\(title) | the same, with routes", messages: withRoutes, with: trained(on: withRoutes, actors: actors), in: format)

    let long = (0..<rowCount / 900).map { _ in rows.answer(rows: 900) }
    try measure("\(title) | 900 in an answer of sync", answers: long, with: dictionary, in: format)
    let short = (0..<rowCount / 3).map { _ in rows.answer(rows: 3) }
    try measure("\(title) | 3 in an answer", answers: short, with: dictionary, in: format)
    try measure("\(title) | the same, no dictionary", answers: short, with: nil, in: format)
}
