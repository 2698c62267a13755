import PatinaCore

/// The persistent state of one simulated file: its durable content, and the later writes that a power loss may discard.
package struct StoredFile {
    /// The content at the last sync.
    private(set) var durable: [UInt8] = []
    /// What changed since, in order.
    package private(set) var pending: [Change] = []
    /// True if the directory entry is durable. As on ext4, the first sync makes it so.
    private(set) var isNamed = false

    package enum Change {
        case bytes([UInt8], at: Int)
        case truncation(Int)
    }

    /// Which of the unsynced changes a power loss discards.
    package enum Loss: Hashable, Sendable {
        /// All are lost.
        case everything
        /// None is lost, because the cache had already been flushed.
        case nothing
        /// Each written sector and each truncation survives with this probability, in parts per million. This models reordered and torn
        /// writes.
        case sectors(kept: UInt32)

        /// Chooses a kind of loss at random.
        package static func draw(using random: inout Random) -> Loss {
            switch random.below(6) {
            case 0: .everything
            case 1: .nothing
            case 2: .sectors(kept: 100_000)
            case 3: .sectors(kept: 900_000)
            default: .sectors(kept: 500_000)
            }
        }
    }

    /// The unit of atomic writes. Neighbouring bytes in a sector are never damaged, as SQLite assumes by default
    /// (`SQLITE_IOCAP_POWERSAFE_OVERWRITE`).
    static let sectorBytes = 512

    package init() {}

    /// Creates a file whose content is durable.
    package init(durable: [UInt8]) {
        self.durable = durable
        isNamed = true
    }

    package mutating func write(_ bytes: [UInt8], at offset: Int) { pending.append(.bytes(bytes, at: offset)) }
    mutating func truncate(to size: Int) { pending.append(.truncation(size)) }

    package mutating func sync() {
        isNamed = true
        for change in pending { Self.apply(change, to: &durable) }
        pending.removeAll(keepingCapacity: true)
    }

    /// Flips one bit of the durable content.
    mutating func flip(bit: Int, of byte: Int) {
        if byte < durable.count { durable[byte] ^= 1 << UInt8(bit) }
    }

    /// The content after a power loss; nil when the file is gone.
    package func after(_ loss: Loss, using random: inout Random) -> [UInt8]? {
        switch loss {
        case .everything: return isNamed ? durable : nil
        case .nothing: break
        case .sectors(let kept): if !isNamed, !random.chance(partsPerMillion: kept) { return nil }
        }
        var content = durable
        for change in pending {
            switch (loss, change) {
            case (.everything, _): break
            case (.nothing, _): Self.apply(change, to: &content)
            case (.sectors(let kept), .truncation): if random.chance(partsPerMillion: kept) { Self.apply(change, to: &content) }
            case (.sectors(let kept), .bytes(let bytes, let offset)):
                var start = 0
                while start < bytes.count {
                    let end = min(bytes.count, start + Self.sectorBytes - (offset + start) % Self.sectorBytes)
                    if random.chance(partsPerMillion: kept) {
                        Self.apply(.bytes(Array(bytes[start..<end]), at: offset + start), to: &content)
                    }
                    start = end
                }
            }
        }
        return content
    }

    package static func apply(_ change: Change, to content: inout [UInt8]) {
        switch change {
        case .truncation(let size): if size < content.count { content.removeSubrange(size...) }
        case .bytes(let bytes, let offset):
            let end = offset + bytes.count
            if end > content.count { content.append(contentsOf: repeatElement(0, count: end - content.count)) }
            content.withUnsafeMutableBytes { target in
                bytes.withUnsafeBytes { UnsafeMutableRawBufferPointer(rebasing: target[offset..<end]).copyMemory(from: $0) }
            }
        }
    }
}

/// One modification of a simulated disk. Crash tests record these and replay each prefix.
package enum DiskOperation {
    case create(String)
    case write(String, [UInt8], at: Int)
    case truncate(String, Int)
    case sync(String)
    /// `durable` is true if the directory was synced as well.
    case remove(String, durable: Bool)
}
