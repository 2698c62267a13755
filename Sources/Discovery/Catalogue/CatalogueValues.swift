import PatinaCore

extension Array where Element: Comparable {
    /// Inserts an element in sorted position unless it is already present.
    mutating func insertInOrder(_ element: Element) {
        if let last, last < element { return append(element) }
        let place = position(of: element)
        if place == count || self[place] != element { insert(element, at: place) }
    }

    /// Removes an element from a sorted array.
    mutating func removeInOrder(_ element: Element) {
        let place = position(of: element)
        if place < count, self[place] == element { remove(at: place) }
    }

    private func position(of element: Element) -> Int {
        var (low, high) = (0, count)
        while low < high {
            let middle = (low + high) / 2
            if self[middle] < element { low = middle + 1 } else { high = middle }
        }
        return low
    }
}

extension Value {
    /// The value as text.
    package var name: String {
        switch self {
        case .text(let bytes), .blob(let bytes): String(decoding: bytes, as: UTF8.self)
        case .integer(let number): "\(number)"
        case .real(let number): "\(number)"
        case .null: ""
        }
    }

    package var bytes: [UInt8] { if case .text(let bytes) = self { bytes } else { [] } }
    package var number: Int64 { if case .integer(let number) = self { number } else { 0 } }
}

extension Array {
    /// Splits the array into consecutive slices of at most `count` elements.
    package func parts(of count: Int) -> [ArraySlice<Element>] {
        stride(from: 0, to: self.count, by: count).map { self[$0..<Swift.min($0 + count, self.count)] }
    }
}
