/// Replaces tokens of an SQL text, and leaves the rest as it was written.
struct TokenEditor {
    let tokens: [SQLToken]
    private let bytes: [UInt8]
    private let indexByOffset: [Int: Int]
    private var edits: [Int: (count: Int, text: String)] = [:]

    init(_ text: String) {
        (tokens, bytes) = (SQLToken.all(in: text), Array(text.utf8))
        indexByOffset = Dictionary(uniqueKeysWithValues: zip(tokens.map(\.range.lowerBound), tokens.indices))
    }

    /// The index of the token that starts at a parse node's location.
    func index(at location: Int?) -> Int? { location.flatMap { indexByOffset[$0] } }

    func kind(at index: Int) -> SQLToken.Kind? { tokens.indices.contains(index) ? tokens[index].kind : nil }
    func has(_ symbol: Unicode.Scalar, at index: Int) -> Bool { kind(at: index) == .symbol(UInt8(ascii: symbol)) }
    func text(at index: Int) -> String { String(decoding: bytes[tokens[index].range], as: UTF8.self) }

    mutating func replace(_ index: Int, count: Int = 1, with text: String) { edits[index] = (min(count, tokens.count - index), text) }

    var result: String {
        var (output, copied): ([UInt8], Int) = ([], 0)
        for (first, edit) in edits.sorted(by: { $0.key < $1.key }) where tokens[first].range.lowerBound >= copied {
            let last = first + edit.count - 1
            let (start, end) = (tokens[first].range.lowerBound, tokens[last].range.upperBound)
            // The replacement must not run into a neighbouring word, as it would in `SELECT*FROM`.
            let before = first > 0 && tokens[first - 1].name != nil && tokens[first - 1].range.upperBound == start ? " " : ""
            let after = index(at: end).flatMap { tokens[$0].name } == nil ? "" : " "
            output += bytes[copied..<start]
            output += (before + edit.text + after).utf8
            copied = end
        }
        return String(decoding: output + bytes[copied...], as: UTF8.self)
    }
}
