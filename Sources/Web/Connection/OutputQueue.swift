import Glibc

/// A queue of outgoing bytes. Small writes are coalesced into one system call; large arrays are queued without copying.
struct OutputQueue {
    /// Arrays of at least this size are queued without copying.
    private static let keptBytes = 16 * 1_024
    /// A larger buffer is freed when it empties, because thousands of idle connections each keep one.
    private static let spareBytes = 4 * 1_024
    /// The maximum number of buffers in one system call.
    static let vectors = 8

    private var pieces: [[UInt8]] = []
    private var firstPiece = 0
    /// The coalescing buffer, which follows the pieces.
    private var tail: [UInt8] = []
    /// The bytes already sent from the first piece, or from the tail if there are no pieces.
    private var offset = 0
    private(set) var count = 0

    var isEmpty: Bool { count == 0 }

    mutating func append(_ bytes: UnsafeRawBufferPointer) {
        tail.append(contentsOf: bytes)
        count += bytes.count
    }

    mutating func append(_ text: StaticString) {
        append(UnsafeRawBufferPointer(start: text.utf8Start, count: text.utf8CodeUnitCount))
    }

    mutating func append(_ bytes: [UInt8]) {
        guard bytes.count >= Self.keptBytes else { return bytes.withUnsafeBytes { append($0) } }
        if !tail.isEmpty {
            pieces.append(tail)
            tail = []
        }
        pieces.append(bytes)
        count += bytes.count
    }

    mutating func append(_ text: String) {
        tail.append(contentsOf: text.utf8)
        count += text.utf8.count
    }

    mutating func append(_ number: Int, radix: Int = 10) {
        withUnsafeTemporaryAllocation(of: UInt8.self, capacity: 20) { digits in
            var (position, rest) = (digits.count, number)
            repeat {
                position -= 1
                let digit = UInt8(rest % radix)
                digits[position] = digit < 10 ? 0x30 + digit : 0x61 + digit - 10
                rest /= radix
            } while rest > 0
            append(UnsafeRawBufferPointer(rebasing: UnsafeRawBufferPointer(digits)[position...]))
        }
    }

    /// Passes the first buffers to `send`, which returns the number of bytes that it consumed.
    mutating func drain(_ send: (UnsafeBufferPointer<iovec>) -> Int) {
        guard count > 0 else { return }
        let taken = withUnsafeTemporaryAllocation(of: iovec.self, capacity: Self.vectors) { gather(firstPiece, $0, 0, send) }
        remove(taken)
    }

    /// Moves the first bytes into `buffer` and returns their number.
    mutating func take(into buffer: UnsafeMutableRawBufferPointer) -> Int {
        var filled = 0
        drain { vectors in
            for vector in vectors {
                let count = min(vector.iov_len, buffer.count - filled)
                guard count > 0, let source = vector.iov_base, let target = buffer.baseAddress else { break }
                memcpy(target + filled, source, count)
                filled += count
            }
            return filled
        }
        return filled
    }

    private func gather(
        _ index: Int, _ vectors: UnsafeMutableBufferPointer<iovec>, _ filled: Int, _ send: (UnsafeBufferPointer<iovec>) -> Int
    ) -> Int {
        guard filled < vectors.count, index <= pieces.count else { return send(UnsafeBufferPointer(rebasing: vectors[..<filled])) }
        let skipped = index == firstPiece ? offset : 0
        return (index < pieces.count ? pieces[index] : tail).withUnsafeBytes { bytes in
            let rest = UnsafeMutableRawBufferPointer(mutating: UnsafeRawBufferPointer(rebasing: bytes[skipped...]))
            guard rest.count > 0 else { return gather(index + 1, vectors, filled, send) }
            vectors[filled] = iovec(iov_base: rest.baseAddress, iov_len: rest.count)
            return gather(index + 1, vectors, filled + 1, send)
        }
    }

    private mutating func remove(_ taken: Int) {
        precondition(taken <= count, "more bytes were sent than were queued")
        count -= taken
        offset += taken
        while firstPiece < pieces.count, offset >= pieces[firstPiece].count {
            offset -= pieces[firstPiece].count
            pieces[firstPiece] = []
            firstPiece += 1
        }
        if firstPiece == pieces.count, firstPiece > 0 {
            pieces.removeAll()
            firstPiece = 0
        }
        if count == 0 {
            tail.removeAll(keepingCapacity: tail.capacity <= Self.spareBytes)
            offset = 0
        }
    }

    mutating func removeAll() {
        self = OutputQueue()
    }
}
