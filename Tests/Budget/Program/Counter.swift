import CCallgrind

/// Tells callgrind when to count.
struct Counter {
    /// Each unit of work makes one needless allocation, which the budget must detect.
    let isWasteful: Bool

    /// Has `body` counted.
    ///
    /// - Parameter body: returns how many units of work it did.
    func count(_ body: () throws -> Int) rethrows -> Int {
        patina_callgrind(Int32(PATINA_CALLGRIND_START_INSTRUMENTATION))
        let units = try body()
        if isWasteful { for _ in 0..<units { allocateNeedlessly() } }
        patina_callgrind(Int32(PATINA_CALLGRIND_STOP_INSTRUMENTATION))
        return units
    }
}

/// Bytes of the heap that `body` takes for each of `count` things and has not given back when it ends. What it returns stays until then.
func heapBytes(for count: Int, _ body: () throws -> some Any) rethrows -> Int {
    let before = patina_heap_bytes()
    let made = try body()
    let bytes = patina_heap_bytes() - before
    withExtendedLifetime(made) {}
    return bytes / count
}

private final class Needless {
    /// Seen from everywhere, so that the compiler does not leave the allocation out.
    nonisolated(unsafe) static var last: Needless?
}

@inline(never)
private func allocateNeedlessly() { Needless.last = Needless() }
