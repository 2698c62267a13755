import PatinaCore

extension Array where Element: Comparable {
    /// Inserts an element in sorted position unless it is already present.
    mutating func insertInOrder(_ element: Element) {
        if let last, last < element { return append(element) }
        var (low, high) = (0, count)
        while low < high {
            let middle = (low + high) / 2
            if self[middle] < element { low = middle + 1 } else { high = middle }
        }
        if low == count || self[low] != element { insert(element, at: low) }
    }
}

extension Value {
    /// The value as text.
    var name: String {
        switch self {
        case .text(let bytes), .blob(let bytes): String(decoding: bytes, as: UTF8.self)
        case .integer(let number): "\(number)"
        case .real(let number): "\(number)"
        case .null: ""
        }
    }

    var bytes: [UInt8] { if case .text(let bytes) = self { bytes } else { [] } }
    var number: Int64 { if case .integer(let number) = self { number } else { 0 } }
}
