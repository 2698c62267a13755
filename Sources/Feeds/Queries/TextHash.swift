/// SeaHash (Ticki, 2016), which Corrosion uses for the `corro-query-hash` header.
enum TextHash {
    static func hash(_ bytes: [UInt8]) -> UInt64 {
        var lanes: [UInt64] = [0x16F1_1FE8_9B0D_677C, 0xB480_A793_D8E6_C86C, 0x6FE2_E5AA_F078_EBC9, 0x14F9_94A4_C525_9381]
        var word: UInt64 = 0
        var (lane, filled): (Int, UInt64) = (0, 0)
        func take() {
            lanes[lane] = diffused(lanes[lane] ^ word)
            lane = (lane + 1) % 4
            (word, filled) = (0, 0)
        }
        for byte in bytes {
            word |= UInt64(byte) << (8 * filled)
            filled += 1
            if filled == 8 { take() }
        }
        if filled > 0 { take() }
        return diffused(lanes[0] ^ lanes[1] ^ lanes[2] ^ lanes[3] ^ UInt64(bytes.count))
    }

    private static func diffused(_ value: UInt64) -> UInt64 {
        var value = value &* 0x6EED_0E9D_A4D9_4A4F
        value ^= (value >> 32) >> (value >> 60)
        return value &* 0x6EED_0E9D_A4D9_4A4F
    }
}
