import PatinaCore

/// The table-valued function `generate_series(start, stop, step)`. It includes `stop`. With a negative step it counts down, whichever bound
/// is given first.
final class SeriesTable: VirtualTable {
    let name = "generate_series"
    let columns = "value, start HIDDEN, stop HIDDEN, step HIDDEN"
    let searchable = (1...3).map { SearchableColumn(index: $0, isParameter: true) }

    func makeRows() -> any VirtualTableCursor { SeriesRows() }
}

/// The cursor of `SeriesTable`.
private final class SeriesRows: VirtualTableCursor {
    /// Bytes of a number that is given as text.
    private static let longestNumber = 100

    private var following: Int64?
    private var last: Int64 = 0
    private var step: Int64 = 1

    func search(_ terms: [SearchTerm]) throws(StoreError) {
        following = nil
        var numbers: [Int64] = []
        for (column, standard) in [(1, Int64(0)), (2, Int64(UInt32.max)), (3, 1)] {
            switch terms.value(of: column) {
            case nil: numbers.append(standard)
            case .null: return
            case .integer(let number): numbers.append(number)
            case .real(let number): numbers.append(Int64(exactly: number.rounded(.towardZero)) ?? (number > 0 ? .max : .min))
            case .text(let text):
                guard text.count <= Self.longestNumber, let number = Int64(String(decoding: text, as: UTF8.self)) else { fallthrough }
                numbers.append(number)
            case .blob:
                throw .sqlite(code: 1, message: "generate_series() takes integers: start, stop and step", sql: nil)
            }
        }
        let (start, stop) = (numbers[0], numbers[1])
        step = numbers[2] == 0 ? 1 : numbers[2]
        if step > 0 {
            (following, last) = (start <= stop ? start : nil, stop)
        } else if start >= stop {
            (following, last) = (start, stop)
        } else {
            // From the last number that is a whole number of steps above the start.
            let (distance, size) = (UInt64(bitPattern: stop &- start), step.magnitude)
            (following, last) = (stop &- Int64(bitPattern: distance % size), start)
        }
    }

    func next() throws(StoreError) -> [Value]? {
        guard let number = following else { return nil }
        let (next, overflows) = number.addingReportingOverflow(step)
        following = overflows || (step > 0 ? next > last : next < last) ? nil : next
        return [.integer(number)]
    }
}

/// The table-valued function `unnest(list, …)`. It zips JSON arrays into the columns `value0`, `value1`…, and pads shorter arrays with
/// NULL.
final class UnnestTable: VirtualTable {
    let name: String
    let columns: String
    let searchable: [SearchableColumn]

    private static let limit = 32
    // Computed once, because every connection registers these tables.
    private static let allColumns = ((0..<limit).map { "value\($0)" } + (0..<limit).map { "list\($0) HIDDEN" }).joined(separator: ", ")
    private static let parameters = (0..<limit).map { SearchableColumn(index: limit + $0, isParameter: true) }

    init(name: String) {
        self.name = name
        columns = Self.allColumns
        searchable = Self.parameters
    }

    func makeRows() -> any VirtualTableCursor { UnnestRows(name: name, columns: Self.limit) }
}

/// The cursor of `UnnestTable`.
private final class UnnestRows: VirtualTableCursor {
    private enum List {
        case values([Value])
        /// The HTTP API decodes a parameter that is an array of small integers as a BLOB.
        case bytes([UInt8])

        /// Nil past the end.
        subscript(index: Int) -> Value? {
            switch self {
            case .values(let values): index < values.count ? values[index] : nil
            case .bytes(let bytes): index < bytes.count ? .integer(Int64(bytes[index])) : nil
            }
        }
    }

    private let name: String
    private let columns: Int
    private var lists: [List] = []
    /// Counts the memory of `lists`.
    private let counted = CountedJSON()
    private var index = 0

    init(name: String, columns: Int) {
        self.name = name
        self.columns = columns
    }

    func search(_ terms: [SearchTerm]) throws(StoreError) {
        (lists, index) = ([], 0)
        counted.memory = QueryMemory.Lease()
        for column in 0..<columns {
            guard let list = terms.value(of: columns + column) else { break }
            lists.append(try elements(of: list, column + 1))
        }
    }

    private func elements(of list: Value, _ number: Int) throws(StoreError) -> List {
        switch list {
        case .null: return .values([])
        case .text(let text):
            if let values = try counted.elements(of: text, named: "argument \(number) of \(name)()") { return .values(values) }
        case .blob(let bytes): return .bytes(bytes)
        case .integer, .real: break
        }
        throw .sqlite(
            code: 1, message: "argument \(number) of \(name)() is not a JSON array: pass it as text, such as '[1, 2]' or '[\"a\", \"b\"]'",
            sql: nil)
    }

    func next() throws(StoreError) -> [Value]? {
        guard lists.contains(where: { $0[index] != nil }) else { return nil }
        defer { index += 1 }
        return lists.map { $0[index] ?? .null }
    }
}
