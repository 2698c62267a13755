import PatinaJSON

/// An error in a JSON file that the simulator reads, such as a report.
public struct JSONFailure: Error, Hashable, Sendable, CustomStringConvertible {
    public let description: String

    public init(_ description: String) { self.description = description }
}

/// A JSON value with typed accessors that throw descriptive errors, for reading the simulator's own output files.
package struct JSONDocument: Hashable, Sendable {
    private let value: JSONValue

    package static func parse(_ text: String) throws(JSONFailure) -> JSONDocument {
        do throws(JSONError) {
            return JSONDocument(value: try JSONValue(json: Array(text.utf8)))
        } catch {
            throw JSONFailure("invalid JSON: \(error)")
        }
    }

    package subscript(name: String) -> JSONDocument? { value[name].map { JSONDocument(value: $0) } }

    package func required(_ name: String) throws(JSONFailure) -> JSONDocument {
        guard let value = self[name] else { throw JSONFailure("\"\(name)\" is missing") }
        return value
    }

    package func string() throws(JSONFailure) -> String {
        guard let text = value.string else { throw expected("a string") }
        return text
    }

    package func boolean() throws(JSONFailure) -> Bool {
        guard case .boolean(let truth) = value else { throw expected("true or false") }
        return truth
    }

    package func whole() throws(JSONFailure) -> UInt64 {
        switch value {
        case .integer(let number) where number >= 0: return UInt64(number)
        case .unsigned(let number): return number
        case .null, .boolean, .integer, .real, .string, .array, .object: throw expected("a whole number")
        }
    }

    package func number() throws(JSONFailure) -> Double {
        guard let number = value.number else { throw expected("a number") }
        return number
    }

    package func numberOrNull() throws(JSONFailure) -> Double? { value.isNull ? nil : try number() }

    package func elements() throws(JSONFailure) -> [JSONDocument] {
        guard let elements = value.array else { throw expected("an array") }
        return elements.map { JSONDocument(value: $0) }
    }

    package func members() throws(JSONFailure) -> [(name: String, value: JSONDocument)] {
        guard case .object(let members) = value else { throw expected("an object") }
        return members.map { ($0.key, JSONDocument(value: $0.value)) }
    }

    private func expected(_ what: String) -> JSONFailure {
        JSONFailure("expected \(what), found \(String(decoding: value.json().prefix(100), as: UTF8.self))")
    }
}
