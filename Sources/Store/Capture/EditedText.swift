/// Builds a modified copy of an SQL text. Edits must be made from left to right.
struct EditedText {
    private let original: [UInt8]
    private var result: [UInt8] = []
    private var position = 0

    init(_ original: [UInt8]) { self.original = original }

    mutating func insert(_ addition: String, at place: Int) { replace(place..<place, by: addition) }

    mutating func replace(_ range: Range<Int>, by other: String) {
        result.append(contentsOf: original[position..<range.lowerBound])
        result.append(contentsOf: other.utf8)
        position = range.upperBound
    }

    consuming func finish() -> String { String(decoding: result + original[position...], as: UTF8.self) }
}
