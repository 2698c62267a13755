// Goal: a spool gives back what it was given, wherever that is, and needs no file while it is forgotten as fast as it grows.
// Method: drawn appends, reads and forgettings beside an array.

import PatinaProtocol
import Testing

@testable import PatinaStore

@Suite struct SpoolBytesTests {
    @Test("spool: any range is read as it was written, from the file, from memory or from both", arguments: [0, 100, 1_000])
    func drawn(memory: Int) throws {
        let folder = try DatabaseFolder()
        let spool = SpoolBytes(beside: try folder.makeStore().location, memory: memory)
        var (random, all, first) = (Random(seed: 1), [UInt8](), 0)
        for _ in 0..<2_000 {
            let more = (0..<random.below(60)).map { _ in UInt8(random.below(256)) }
            try spool.append(more)
            all += more
            if random.below(30) == 0 { first = max(first, all.count - random.below(1_200)) }
            spool.forget(before: UInt64(first))
            let offset = first + random.below(all.count - first + 1)
            let count = random.below(all.count - offset + 1)
            #expect(try spool.read(at: UInt64(offset), count: count) == Array(all[offset..<offset + count]))
        }
        #expect(throws: StoreError.self) { try spool.read(at: UInt64(first - 1), count: 1) }
        #expect(throws: StoreError.self) { try spool.read(at: spool.count, count: 1) }
    }

    @Test("spool: its file goes once all that it has is forgotten, and none is begun while the rest fits in memory")
    func file() throws {
        let folder = try DatabaseFolder()
        let spool = SpoolBytes(beside: try folder.makeStore().location, memory: 100)
        let part = [UInt8](repeating: 7, count: 10)
        for _ in 0..<50 { try spool.append(part) }
        spool.forget(before: 399)
        #expect(spool.bytesInFile == 400)
        for _ in 0..<50 {
            spool.forget(before: spool.count - 85)
            try spool.append(part)
            #expect(spool.bytesInFile == 0)
        }
    }
}
