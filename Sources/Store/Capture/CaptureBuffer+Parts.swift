import PatinaCore

/// Splits a large transaction into parts, so that it can be turned into a version in bounded memory.
extension CaptureBuffer {
    /// Splits the events into parts that have no row in common. Each part except the last has at least `size` events.
    func parts(of size: Int) -> [Range<Int>] {
        let ends = lastMentions()
        var parts: [Range<Int>] = []
        var (start, end) = (0, 0)
        for position in events.indices {
            if position > end, position - start >= size {
                parts.append(start..<position)
                start = position
            }
            end = max(end, Int(ends[position]))
        }
        parts.append(start..<events.count)
        return parts
    }

    /// Maps the first event of each row to the position of its last event, and each rollback to the last event that it undid.
    private func lastMentions() -> [Int32] {
        var ends = events.indices.map { Int32($0) }
        // A row cannot appear twice among inserts alone, or among deletes alone.
        if events.allSatisfy({ $0.kind == .insert }) || events.allSatisfy({ $0.kind == .delete }) { return ends }
        var mentions: [(hash: UInt64, position: Int32)] = []
        mentions.reserveCapacity(events.count)
        func mention(_ key: Range<Int>, of event: Event, at position: Int) {
            mentions.append((hash(of: key) &+ UInt64(event.table) &* 0x9E37_79B9_7F4A_7C15, Int32(position)))
        }
        for (position, event) in events.enumerated() {
            if case .undone(let count) = event.kind {
                ends[position] = Int32(position) + count
                continue
            }
            mention(event.key, of: event, at: position)
            if event.kind == .move { mention(event.newKey, of: event, at: position) }
        }
        mentions.sort { ($0.hash, $0.position) < ($1.hash, $1.position) }
        var first = 0
        for index in mentions.indices {
            if mentions[index].hash != mentions[first].hash { first = index }
            let position = Int(mentions[first].position)
            ends[position] = max(ends[position], mentions[index].position)
        }
        return ends
    }
}
