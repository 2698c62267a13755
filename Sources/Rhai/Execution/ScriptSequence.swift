/// A lazy sequence, as returned by `bits`, `chars` and `range` with a step.
public enum ScriptSequence {
    case integers(from: Int64, to: Int64, step: Int64)
    case floats(from: Double, to: Double, step: Double)
    /// The low bits of a number, the lowest first.
    case bits(Int64, count: Int)
    case characters(String)
}

/// Iterates over any value that a `for` loop accepts.
struct ScriptIterator {
    private enum Source {
        case values([ScriptValue])
        case bytes([UInt8])
        case integers(from: Int64, to: Int64, step: Int64)
        case floats(from: Double, to: Double, step: Double)
        case bits(Int64, count: Int)
        case characters(String.UnicodeScalarView.Iterator)
        case items(any ScriptItems)
        case none
    }

    private var source: Source
    private var index = 0
    /// The storage is in use until the loop ends.
    private let memoryCharge: MemoryCharge?

    /// Nil when the value cannot be iterated.
    init?(_ value: ScriptValue) throws(ScriptHostError) {
        memoryCharge = value.memoryCharge
        switch value.flat {
        case .array(let items, _): source = .values(items)
        case .blob(let bytes, _): source = .bytes(bytes)
        case .string(let text, _): source = .characters(text.unicodeScalars.makeIterator())
        case .range(let range):
            if range.isEmpty {
                source = .none
            } else if range.isClosed {
                source =
                    range.end == .max
                    ? .integers(from: range.start, to: .max, step: 1) : .integers(from: range.start, to: range.end + 1, step: 1)
            } else {
                source = .integers(from: range.start, to: range.end, step: 1)
            }
        case .sequence(let sequence, _):
            switch sequence {
            case .integers(let from, let to, let step):
                source = (step > 0 && from < to) || (step < 0 && from > to) ? .integers(from: from, to: to, step: step) : .none
            case .floats(let from, let to, let step):
                source = (step > 0 && from < to) || (step < 0 && from > to) ? .floats(from: from, to: to, step: step) : .none
            case .bits(let value, let count): source = .bits(value, count: count)
            case .characters(let text): source = .characters(text.unicodeScalars.makeIterator())
            }
        case .object(let object, _):
            guard let items = try object.items() else { return nil }
            source = .items(items)
        default: return nil
        }
    }

    mutating func next() throws(ScriptHostError) -> ScriptValue? {
        defer { index += 1 }
        switch source {
        case .none: return nil
        case .values(let items): return index < items.count ? items[index].flat : nil
        case .bytes(let bytes): return index < bytes.count ? .byte(bytes[index]) : nil
        case .characters(var characters):
            defer { source = .characters(characters) }
            return characters.next().map { .character($0) }
        case .bits(let value, let count): return index < count ? .bool(value >> Int64(index) & 1 == 1) : nil
        case .items(let items): return try items.next()
        case .integers(let from, let to, let step):
            let (next, overflows) = from.addingReportingOverflow(step)
            source = overflows || (step > 0 ? next >= to : next <= to) ? .none : .integers(from: next, to: to, step: step)
            return .int(from)
        case .floats(let from, let to, let step):
            let next = from + step
            source =
                step > 0
                ? (next >= to ? .none : .floats(from: next, to: to, step: step))
                : (next <= to ? .none : .floats(from: next, to: to, step: step))
            return .float(from)
        }
    }
}
