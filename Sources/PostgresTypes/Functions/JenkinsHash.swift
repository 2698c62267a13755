import PatinaCore

/// `hashtext`, from which applications derive the keys of advisory locks. It is PostgreSQL's little-endian variant of Jenkins' lookup3.
struct JenkinsHash {
    private var state: [UInt32]

    static func add(to library: inout FunctionLibrary) {
        library.add("hashtext(text) int4") { .integer(Int64(Int32(truncatingIfNeeded: try JenkinsHash($0.bytes(0), seed: 0).value))) }
        library.add("hashtextextended(text, int8) int8") { .integer(try JenkinsHash($0.bytes(0), seed: $0.integer(1)).value) }
    }

    private init(_ bytes: [UInt8], seed: Int64) {
        state = Array(repeating: 0x9E37_79B9 &+ 3_923_095 &+ UInt32(truncatingIfNeeded: bytes.count), count: 3)
        if seed != 0 {
            state[0] &+= UInt32(truncatingIfNeeded: seed >> 32)
            state[1] &+= UInt32(truncatingIfNeeded: seed)
            mix()
        }
        let tail = bytes.count - bytes.count % 12
        for (offset, byte) in bytes.enumerated() {
            // The incomplete last block skips the lowest byte of its third word.
            let place = offset % 12 + (offset >= tail + 8 ? 1 : 0)
            state[place / 4] &+= UInt32(byte) << (place % 4 * 8)
            if offset % 12 == 11 { mix() }
        }
        for (round, bits) in [14, 11, 25, 16, 4, 14, 24].enumerated() {
            let (target, source) = ((round + 2) % 3, state[(round + 1) % 3])
            state[target] = (state[target] ^ source) &- Self.rotated(source, by: bits)
        }
    }

    private var value: Int64 { Int64(state[1]) << 32 | Int64(state[2]) }

    private mutating func mix() {
        for (round, bits) in [4, 6, 8, 16, 19, 4].enumerated() {
            let (target, source) = (round % 3, (round + 2) % 3)
            state[target] = (state[target] &- state[source]) ^ Self.rotated(state[source], by: bits)
            state[source] &+= state[(round + 1) % 3]
        }
    }

    private static func rotated(_ word: UInt32, by bits: Int) -> UInt32 { word << bits | word >> (32 - bits) }
}
