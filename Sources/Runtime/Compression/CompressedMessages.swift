import PatinaProtocol

/// Caches the compressed messages of one event, so that a message to many peers is compressed once.
///
/// Messages that differ only in a short per-peer prefix send that prefix uncompressed and share the rest.
struct CompressedMessages {
    private struct Entry {
        let body: ArraySlice<UInt8>
        let number: UInt32?
        let packing: Bool
        /// The compressed message for `body`; nil if compression does not make it smaller.
        let compressed: [UInt8]?
    }

    private var entries: [Entry] = []
    /// The number of times zstd ran.
    private(set) var runs = 0

    mutating func removeAll() { if !entries.isEmpty { entries.removeAll(keepingCapacity: true) } }

    /// Returns the compressed broadcast message, or the original if compression does not make it smaller.
    mutating func compress(
        _ message: [UInt8], with dictionary: CompressionDictionary?, packing: Bool, in format: CompressedFormat
    ) -> [UInt8] {
        let body = message.dropFirst(Envelope.overhead)
        let isLong = body.count >= CompressionLimits.sharedBytes
        let number = dictionary?.number
        var tail = body
        var found: Entry?
        for entry in entries.reversed()
        where entry.number == number && entry.packing == packing && (isLong || entry.body.count == body.count) {
            let shared = entry.body == body ? body.count : isLong ? Self.commonEnd(body, entry.body) : 0
            guard shared > 0, body.count - shared <= CompressionLimits.headBytes else { continue }
            tail = body.suffix(shared)
            if shared == entry.body.count { found = entry }
            break
        }
        let entry =
            found
            ?? Entry(body: tail, number: number, packing: packing, compressed: format.compress(tail, with: dictionary, packing: packing))
        if found == nil {
            runs += 1
            if entries.count < CompressionLimits.rememberedMessages { entries.append(entry) }
        }
        guard let compressed = entry.compressed else { return message }
        let sent = tail.count == body.count ? compressed : format.put(body.dropLast(tail.count), before: compressed)
        return sent.count < message.count ? sent : message
    }

    private static func commonEnd(_ left: ArraySlice<UInt8>, _ right: ArraySlice<UInt8>) -> Int {
        left.withUnsafeBytes { left in
            right.withUnsafeBytes { right in
                var count = 0
                while count < min(left.count, right.count), left[left.count - count - 1] == right[right.count - count - 1] { count += 1 }
                return count
            }
        }
    }
}
