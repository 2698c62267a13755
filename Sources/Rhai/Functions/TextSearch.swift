/// Byte-wise string search, which compares code points instead of using canonical equivalence.
extension String {
    /// Reports the byte ranges of non-overlapping matches until `found` returns false. An empty pattern matches between all characters.
    /// Both strings may come from rows, so this uses the linear-time Knuth-Morris-Pratt algorithm.
    func findOccurrences(of pattern: String, from start: Int = 0, _ found: (Range<Int>) -> Bool) {
        guard pattern.utf8.count <= utf8.count else { return }
        let text = Array(utf8)
        let pattern = Array(pattern.utf8)
        guard !pattern.isEmpty else {
            for index in start...text.count where index == text.count || text[index] & 0xc0 != 0x80 {
                guard found(index..<index) else { return }
            }
            return
        }
        // For each prefix of the pattern, the length of the longest shorter prefix that it ends with.
        var borders = [UInt32](repeating: 0, count: pattern.count)
        var matched = 0
        func advance(_ byte: UInt8) {
            while matched > 0, pattern[matched] != byte { matched = Int(borders[matched - 1]) }
            if pattern[matched] == byte { matched += 1 }
        }
        for index in 1..<pattern.count {
            advance(pattern[index])
            borders[index] = UInt32(clamping: matched)
        }
        matched = 0
        for index in start..<text.count {
            advance(text[index])
            guard matched == pattern.count else { continue }
            guard found((index + 1 - matched)..<(index + 1)) else { return }
            matched = 0
        }
    }

    func occurrences(of pattern: String, limit: Int = .max, from start: Int = 0, skipping: Int = 0) -> [Range<Int>] {
        var places: [Range<Int>] = []
        var skipped = 0
        guard limit > 0 else { return places }
        findOccurrences(of: pattern, from: start) { place in
            if skipped < skipping { skipped += 1 } else { places.append(place) }
            return places.count < limit
        }
        return places
    }

    /// - Parameter budget: stops a result that grows too long.
    func replacing(_ pattern: String, with replacement: String, _ budget: ScriptBudget? = nil) -> String {
        let text = Array(utf8)
        var result: [UInt8] = []
        var start = 0
        findOccurrences(of: pattern) { place in
            result += text[start..<place.lowerBound]
            result += replacement.utf8
            start = place.upperBound
            return budget?.allows(text: result.count) ?? true
        }
        result += text[start...]
        return String(decoding: result, as: UTF8.self)
    }

    /// The substrings between the given ranges.
    func pieces(between places: [Range<Int>]) -> [String] {
        let text = Array(utf8)
        var pieces: [String] = []
        var start = 0
        for place in places {
            pieces.append(String(decoding: text[start..<place.lowerBound], as: UTF8.self))
            start = place.upperBound
        }
        pieces.append(String(decoding: text[start...], as: UTF8.self))
        return pieces
    }

    func holds(_ pattern: String) -> Bool { pattern.isEmpty || !occurrences(of: pattern, limit: 1).isEmpty }

    /// How many characters lie before a byte.
    func characters(before byte: Int) -> Int64 { Int64(utf8.prefix(byte).reduce(0) { $0 + ($1 & 0xc0 == 0x80 ? 0 : 1) }) }

    /// Characters from a place on, clipped.
    func part(start: Int64, length: Int64) -> String {
        let characters = Array(unicodeScalars)
        return String(String.UnicodeScalarView(characters[clipped(characters.count, start: start, length: length)]))
    }

    func trimmed() -> String {
        let scalars = unicodeScalars.drop { $0.properties.isWhitespace }
        guard let last = scalars.lastIndex(where: { !$0.properties.isWhitespace }) else { return "" }
        return String(scalars[...last])
    }
}
