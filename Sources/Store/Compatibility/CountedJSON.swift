import PatinaCore
import PatinaJSON

/// Reads JSON for an SQL function, within the statement's memory budget and timeout. The memory counts until this object is released.
final class CountedJSON {
    var memory = QueryMemory.Lease()
    /// Why reading was stopped. `JSONReader` passes on only its own kind of error.
    private var stop: StoreError?

    // Upper estimates in bytes. While a growing array is copied, it takes the memory of three times its elements.
    private static let valueBytes = 80
    private static let memberBytes = 80
    private static let elementBytes = 3 * MemoryLayout<Value>.stride
    /// For each byte of the text: a string grows while it is read, is copied to be validated, and is kept.
    private static let copiesOfText = 3

    /// - Parameter name: what an error calls the text.
    func value(of text: [UInt8], named name: @autoclosure () -> String) throws(StoreError) -> JSONValue {
        try read(text, name) { (reader) throws(JSONError) in try value(&reader) }
    }

    /// The elements of an array as SQL values; nil for other JSON.
    func elements(of text: [UInt8], named name: @autoclosure () -> String) throws(StoreError) -> [Value]? {
        try read(text, name) { (reader) throws(JSONError) in
            guard try reader.peek() == .array else {
                _ = try value(&reader)
                return nil
            }
            var elements: [Value] = []
            try reader.readArray { (reader) throws(JSONError) in
                try count(Self.elementBytes, reader)
                // A number needs no memory beyond its element.
                elements.append(Value(try reader.peek() == .number ? JSONValue(&reader) : value(&reader)))
            }
            return elements
        }
    }

    private func read<Result>(
        _ text: [UInt8], _ name: () -> String, _ body: (inout JSONReader) throws(JSONError) -> Result
    ) throws(StoreError) -> Result {
        try memory.add(Self.copiesOfText * text.count)
        var reader = JSONReader(text)
        do throws(JSONError) {
            let result = try body(&reader)
            try reader.finish()
            return result
        } catch {
            throw stop.take() ?? .sqlite(code: 1, message: "\(name()) is not valid JSON: \(error)", sql: nil)
        }
    }

    private func value(_ reader: inout JSONReader) throws(JSONError) -> JSONValue {
        try count(Self.valueBytes, reader)
        switch try reader.peek() {
        case .null, .boolean, .number, .string: return try JSONValue(&reader)
        case .array:
            var elements: [JSONValue] = []
            try reader.readArray { (reader) throws(JSONError) in elements.append(try value(&reader)) }
            return .array(elements)
        case .object:
            var members: [JSONValue.Member] = []
            try reader.readObject { (reader, key) throws(JSONError) in
                try count(Self.memberBytes, reader)
                members.append(JSONValue.Member(key, try value(&reader)))
            }
            return .object(members)
        }
    }

    private func count(_ bytes: Int, _ reader: JSONReader) throws(JSONError) {
        do throws(StoreError) { try memory.add(bytes) } catch {
            stop = error
            throw reader.shape("reading was stopped")
        }
    }
}

extension Value {
    /// Converts as SQLite's JSON functions do: arrays and objects become text, and booleans 1 or 0.
    fileprivate init(_ json: JSONValue) {
        switch json {
        case .null: self = .null
        case .boolean(let isTrue): self = .integer(isTrue ? 1 : 0)
        case .integer(let number): self = .integer(number)
        case .unsigned(let number): self = Int64(exactly: number).map { .integer($0) } ?? .real(Double(number))
        case .real(let number): self = .real(number)
        case .string(let text): self = .text(text)
        case .array, .object: self = .text(json.json())
        }
    }
}
