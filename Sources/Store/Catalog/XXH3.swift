/// The 128-bit hash of xxHash 0.8 (`XXH3_128bits` with seed 0 and the default secret), implemented from doc/xxhash_spec.md.
///
/// cr-sqlite 0.18 identifies deleted rows by it. That one use does not justify a library on every host.
enum XXH3 {
    typealias Digest = (high: UInt64, low: UInt64)

    /// - Parameter input: at least one byte.
    static func hash128(_ input: [UInt8]) -> Digest {
        precondition(!input.isEmpty, "a packed key has at least one byte")
        switch input.count {
        case ...3: return upTo3(input)
        case ...8: return upTo8(input)
        case ...16: return upTo16(input)
        case ...240: return upTo240(input)
        default: return long(input)
        }
    }

    private static func upTo3(_ input: [UInt8]) -> Digest {
        let (first, middle, last) = (UInt32(input[0]), UInt32(input[input.count / 2]), UInt32(input[input.count - 1]))
        let combined: UInt32 = first << 16 | middle << 24 | last | UInt32(input.count) << 8
        let turned: UInt32 = combined.byteSwapped << 13 | combined.byteSwapped >> 19
        func finish(_ word: UInt32, at offset: Int) -> UInt64 {
            var hash = UInt64(word) ^ secret.half(offset) ^ secret.half(offset + 4)
            hash = fold(hash, 33) &* prime64[1]
            return fold(fold(hash, 29) &* prime64[2], 32)
        }
        return (finish(turned, at: 8), finish(combined, at: 0))
    }

    private static func upTo8(_ input: [UInt8]) -> Digest {
        let combined = input.half(0) | input.half(input.count - 4) << 32
        let keyed = combined ^ secret.word(16) ^ secret.word(24)
        var (high, low) = keyed.multipliedFullWidth(by: prime64[0] &+ UInt64(input.count * 4))
        high &+= low << 1
        low ^= high >> 3
        return (avalanche(high), fold(fold(low, 35) &* 0x9FB2_1C65_1E98_DF25, 28))
    }

    private static func upTo16(_ input: [UInt8]) -> Digest {
        let (first, last) = (input.word(0), input.word(input.count - 8))
        let one = first ^ last ^ secret.word(32) ^ secret.word(40)
        let other = last ^ secret.word(48) ^ secret.word(56)
        var (high, low) = one.multipliedFullWidth(by: prime64[0])
        low &+= UInt64(input.count - 1) << 54
        high &+= other &+ (other & 0xFFFF_FFFF) &* (prime32[1] - 1)
        low ^= high.byteSwapped
        let product = low.multipliedFullWidth(by: prime64[1])
        return (avalanche(product.high &+ high &* prime64[1]), avalanche(product.low))
    }

    private static func upTo240(_ input: [UInt8]) -> Digest {
        let (count, length) = (input.count, UInt64(input.count))
        var (low, high): (UInt64, UInt64) = (length &* prime64[0], 0)
        func mix(_ place: Int, _ key: Int) -> UInt64 {
            foldedProduct(input.word(place) ^ secret.word(key), input.word(place + 8) ^ secret.word(key + 8))
        }
        func take(_ one: Int, _ other: Int, key: Int) {
            low = (low &+ mix(one, key)) ^ (input.word(other) &+ input.word(other + 8))
            high = (high &+ mix(other, key + 16)) ^ (input.word(one) &+ input.word(one + 8))
        }
        if count <= 128 {
            for round in (0...(count - 1) / 32).reversed() { take(16 * round, count - 16 * (round + 1), key: 32 * round) }
        } else {
            for round in 0..<4 { take(32 * round, 32 * round + 16, key: 32 * round) }
            (low, high) = (avalanche(low), avalanche(high))
            for round in 4..<count / 32 { take(32 * round, 32 * round + 16, key: 32 * (round - 4) + 3) }
            take(count - 16, count - 32, key: 103)
        }
        let mixed: UInt64 = low &* prime64[0] &+ high &* prime64[3] &+ length &* prime64[1]
        return (0 &- avalanche(mixed), avalanche(low &+ high))
    }

    /// Stripes of 64 bytes go into eight sums, which are stirred after each block of 16 stripes.
    private static func long(_ input: [UInt8]) -> Digest {
        var sums = [prime32[2], prime64[0], prime64[1], prime64[2], prime64[3], prime32[1], prime64[4], prime32[0]]
        func take(_ stripe: Int, key: Int) {
            for lane in 0..<8 {
                let word = input.word(stripe + 8 * lane)
                let keyed = word ^ secret.word(key + 8 * lane)
                sums[lane ^ 1] &+= word
                sums[lane] &+= (keyed & 0xFFFF_FFFF) &* (keyed >> 32)
            }
        }
        for stripe in 0..<(input.count - 1) / 64 {
            take(64 * stripe, key: 8 * (stripe % 16))
            guard stripe % 16 == 15 else { continue }
            for lane in 0..<8 { sums[lane] = (fold(sums[lane], 47) ^ secret.word(128 + 8 * lane)) &* prime32[0] }
        }
        take(input.count - 64, key: 121)
        func join(_ start: UInt64, key: Int) -> UInt64 {
            var result = start
            for lane in stride(from: 0, to: 8, by: 2) {
                let place = key + 8 * lane
                result &+= foldedProduct(sums[lane] ^ secret.word(place), sums[lane + 1] ^ secret.word(place + 8))
            }
            return avalanche(result)
        }
        let length = UInt64(input.count)
        return (join(~(length &* prime64[1]), key: 117), join(length &* prime64[0], key: 11))
    }

    private static func fold(_ word: UInt64, _ bits: UInt64) -> UInt64 { word ^ (word >> bits) }
    private static func avalanche(_ word: UInt64) -> UInt64 { fold(fold(word, 37) &* 0x1656_6791_9E37_79F9, 32) }

    private static func foldedProduct(_ left: UInt64, _ right: UInt64) -> UInt64 {
        let product = left.multipliedFullWidth(by: right)
        return product.high ^ product.low
    }

    private static let prime32: [UInt64] = [0x9E37_79B1, 0x85EB_CA77, 0xC2B2_AE3D]
    private static let prime64: [UInt64] = [
        0x9E37_79B1_85EB_CA87, 0xC2B2_AE3D_27D4_EB4F, 0x1656_67B1_9E37_79F9, 0x85EB_CA77_C2B2_AE63, 0x27D4_EB2F_1656_67C5,
    ]
    /// Eight bytes in each number, big endian.
    private static let secretWords: [UInt64] = [
        0xB8FE_6C39_23A4_4BBE, 0x7C01_812C_F721_AD1C, 0xDED4_6DE9_8390_97DB, 0x7240_A4A4_B7B3_671F, 0xCB79_E64E_CCC0_E578,
        0x825A_D07D_CCFF_7221, 0xB808_4674_F743_248E, 0xE035_90E6_813A_264C, 0x3C28_52BB_91C3_00CB, 0x88D0_658B_1B53_2EA3,
        0x7164_4897_A20D_F94E, 0x3819_EF46_A9DE_ACD8, 0xA8FA_763F_E39C_343F, 0xF9DC_BBC7_C70B_4F1D, 0x8A51_E04B_CDB4_5931,
        0xC89F_7EC9_D978_7364, 0xEAC5_AC83_34D3_EBC3, 0xC581_A0FF_FA13_63EB, 0x170D_DD51_B7F0_DA49, 0xD316_5526_29D4_689E,
        0x2B16_BE58_7D47_A1FC, 0x8FF8_B8D1_7AD0_31CE, 0x45CB_3A8F_9516_0428, 0xAFD7_FBCA_BB4B_407E,
    ]
    private static let secret: [UInt8] = secretWords.flatMap { withUnsafeBytes(of: $0.bigEndian) { Array($0) } }
}

extension [UInt8] {
    /// Eight bytes, little endian.
    fileprivate func word(_ offset: Int) -> UInt64 {
        withUnsafeBytes { UInt64(littleEndian: $0.loadUnaligned(fromByteOffset: offset, as: UInt64.self)) }
    }

    /// Four bytes, little endian.
    fileprivate func half(_ offset: Int) -> UInt64 {
        withUnsafeBytes { UInt64(UInt32(littleEndian: $0.loadUnaligned(fromByteOffset: offset, as: UInt32.self))) }
    }
}
