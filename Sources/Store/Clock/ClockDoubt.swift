import PatinaCore

/// Decides whether the wall clock can be trusted to expire something, by comparing it with a clock that cannot be set.
///
/// A jump forward makes everything look older than it is. The doubt therefore lasts as long as the jump was, but no longer than the
/// lifetime in question: by then, whatever the jump made look expired has really expired. The time between two runs counts as a jump,
/// because nothing has measured it. All times are nanoseconds.
struct ClockDoubt {
    private struct Jump {
        var size: Int64
        /// The running time since the jump.
        var age: Int64 = 0
    }

    /// Smaller differences come from reading the two clocks one after the other.
    private static let tolerance: Int64 = 1_000_000_000
    private static let jumpLimit = 8
    /// An outdated record only makes the next run doubt for longer, so it is seldom written.
    private static let savingInterval: Int64 = 3_600_000_000_000

    private var jumps: [Jump] = []
    /// The last readings of both clocks.
    private(set) var wall: Int64
    private var steady: Int64
    /// The steady time of the last `save`; nil if the clock has jumped since.
    private var savedAt: Int64?

    /// - Parameter saved: the result of the last `save`. Without it, the clock may be wrong by any amount.
    init(saved: [UInt8], wall: Int64, steady: Int64) {
        (self.wall, self.steady) = (wall, steady)
        var reader = ByteReader(saved)
        guard let last = try? reader.readVarint() else {
            jumps = [Jump(size: .max)]
            return
        }
        while jumps.count < Self.jumpLimit, let size = try? reader.readVarint(), let age = try? reader.readVarint() {
            jumps.append(Jump(size: Int64(clamping: size), age: Int64(clamping: min(age, size))))
        }
        note(jump: max(wall, 0) - Int64(clamping: last))
    }

    mutating func observe(wall: Int64, steady: Int64) {
        let elapsed = max(steady - self.steady, 0)
        for index in jumps.indices { jumps[index].age += min(elapsed, jumps[index].size - jumps[index].age) }
        jumps.removeAll { $0.age == $0.size }
        note(jump: wall &- self.wall &- elapsed)
        (self.wall, self.steady) = (wall, steady)
    }

    /// A jump back expires nothing early. What is dated meanwhile is protected by the jump that corrects the clock.
    private mutating func note(jump size: Int64) {
        if size.magnitude > Self.tolerance { savedAt = nil }
        guard size > Self.tolerance else { return }
        jumps.removeAll { $0.size - $0.age <= size }
        if jumps.count == Self.jumpLimit {
            let oldest = jumps.removeFirst()
            jumps[0].size = max(jumps[0].size, oldest.size)
        }
        jumps.append(Jump(size: size))
    }

    /// Whether something with this lifetime may look expired although it is not.
    func applies(to lifetime: Duration) -> Bool { jumps.contains { Duration.nanoseconds($0.age) < lifetime } }

    var needsSaving: Bool { savedAt.map { steady - $0 >= Self.savingInterval } ?? true }

    /// The encoding: varints for the wall clock, and for the size and the age of each jump.
    mutating func save() -> [UInt8] {
        savedAt = steady
        var writer = ByteWriter()
        for number in [wall] + jumps.flatMap({ [$0.size, $0.age] }) { writer.writeVarint(UInt64(clamping: number)) }
        return writer.bytes
    }
}
