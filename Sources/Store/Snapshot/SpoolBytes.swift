import Glibc
import PatinaCore

/// A byte queue that is appended at the end and may be trimmed at the start. The newest bytes are in memory, and the others in an unlinked
/// file beside the database, which disappears with the process. Its errors are never fatal, since they do not affect the database.
final class SpoolBytes {
    private(set) var count: UInt64 = 0
    private let directory: String
    private let memoryLimit: UInt64
    /// The bytes before this offset have been discarded.
    private var first: UInt64 = 0
    /// Holds the bytes from its `start` to `memoryStart`.
    private var file: (descriptor: CInt, start: UInt64)?
    private var parts = Queue<(offset: UInt64, bytes: [UInt8])>()

    private var memoryStart: UInt64 { parts.first?.offset ?? count }
    var bytesInFile: UInt64 { file.map { memoryStart - $0.start } ?? 0 }

    /// - Parameter memory: the most bytes to keep in memory. There is no limit for a database without a real file.
    init(beside location: StoreLocation, memory: Int) {
        (directory, memoryLimit) =
            if case .file(let path) = location { (FileOperations.directory(of: path), UInt64(memory)) } else { ("", .max) }
    }

    deinit { closeFile() }

    func append(_ bytes: [UInt8]) throws(StoreError) {
        parts.append((count, bytes))
        count += UInt64(bytes.count)
        while count - memoryStart > memoryLimit, let oldest = parts.first {
            try write(oldest.bytes, at: oldest.offset)
            parts.popFirst()
        }
    }

    /// Discards bytes. The file is only dropped as a whole, because most file systems write data to disk before they punch a hole in it.
    func forget(before offset: UInt64) {
        first = max(first, min(offset, count))
        guard first >= memoryStart else { return }
        closeFile()
        while let oldest = parts.first, oldest.offset + UInt64(oldest.bytes.count) <= first { parts.popFirst() }
    }

    func read(at offset: UInt64, count wanted: Int) throws(StoreError) -> [UInt8] {
        guard offset <= count, UInt64(wanted) <= count - offset else { throw .damagedSnapshot("it ends after \(count) bytes") }
        guard offset >= first else { throw .snapshotRefused("the first \(first) bytes of the snapshot have been discarded") }
        let stored = Int(min(UInt64(wanted), memoryStart - min(offset, memoryStart)))
        var bytes = [UInt8](unsafeUninitializedCapacity: wanted) { buffer, filled in
            while let file, filled < stored {
                let place = off_t(offset - file.start) + filled
                let more = pread(file.descriptor, buffer.baseAddress.map { $0 + filled }, stored - filled, place)
                if more < 0, errno == EINTR { continue }
                guard more > 0 else { return }
                filled += more
            }
        }
        guard bytes.count == stored else { throw Self.failure() }
        var index = part(at: offset + UInt64(stored))
        while bytes.count < wanted {
            let part = parts[index]
            bytes += part.bytes.dropFirst(Int(offset + UInt64(bytes.count) - part.offset)).prefix(wanted - bytes.count)
            index += 1
        }
        return bytes
    }

    /// Index of the last part that begins at or before a byte.
    private func part(at offset: UInt64) -> Int {
        var (low, high) = (0, parts.count)
        while high - low > 1 {
            let middle = (low + high) / 2
            if parts[middle].offset <= offset { low = middle } else { high = middle }
        }
        return low
    }

    private func write(_ bytes: [UInt8], at offset: UInt64) throws(StoreError) {
        let file = file ?? (TemporaryFiles.open(in: directory), offset)
        guard file.descriptor >= 0 else { throw Self.failure() }
        self.file = file
        var done = 0
        while done < bytes.count {
            let place = off_t(offset - file.start) + done
            let more = bytes.withUnsafeBytes { pwrite(file.descriptor, $0.baseAddress.map { $0 + done }, $0.count - done, place) }
            if more < 0, errno == EINTR { continue }
            guard more > 0 else { throw Self.failure() }
            done += more
        }
    }

    private func closeFile() {
        if let file { close(file.descriptor) }
        file = nil
    }

    private static func failure() -> StoreError { .snapshotRefused("the snapshot's temporary file: \(String(cString: strerror(errno)))") }
}
