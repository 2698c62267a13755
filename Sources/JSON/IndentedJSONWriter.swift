import PatinaCore

/// Writes JSON indented by two spaces, for reports and command output that both people and scripts read.
package struct IndentedJSONWriter {
    package private(set) var text = ""
    private var depth = 0
    private var isFirst = true

    package init() {}

    package mutating func object(_ body: (inout IndentedJSONWriter) -> Void) { nested("{", "}", body) }

    package mutating func array<T>(_ name: String, of elements: [T], _ body: (T, inout IndentedJSONWriter) -> Void) {
        key(name)
        nested("[", "]") { writer in
            for element in elements {
                writer.separate()
                body(element, &writer)
            }
        }
    }

    package mutating func key(_ name: String) {
        separate()
        text += IndentedJSONWriter.quote(name) + ": "
    }

    /// An element of an array.
    package mutating func value(_ text: String) { self.text += IndentedJSONWriter.quote(text) }

    package mutating func field(_ name: String, _ value: String) { field(name, number: IndentedJSONWriter.quote(value)) }
    package mutating func field(_ name: String, _ value: Bool) { field(name, number: value ? "true" : "false") }
    /// Whole numbers are written without a fraction. Nil and non-finite values are written as null.
    package mutating func field(_ name: String, _ value: Double?) {
        field(name, number: IndentedJSONWriter.number(value))
    }
    package mutating func field(_ name: String, number: String) {
        key(name)
        text += number
    }

    private mutating func nested(_ open: String, _ close: String, _ body: (inout IndentedJSONWriter) -> Void) {
        text += open
        depth += 1
        isFirst = true
        body(&self)
        depth -= 1
        if !isFirst { text += "\n" + String(repeating: "  ", count: depth) }
        text += close
        isFirst = false
    }

    private mutating func separate() {
        text += (isFirst ? "\n" : ",\n") + String(repeating: "  ", count: depth)
        isFirst = false
    }

    /// Formats a number as JSON.
    package static func number(_ value: Double?) -> String {
        guard let value, value.isFinite else { return "null" }
        return value == value.rounded() && abs(value) < 1e15 ? "\(Int64(value))" : "\(value)"
    }

    /// Seconds with six decimals.
    package static func seconds(_ duration: Duration) -> Double { Double(duration.nanoseconds / 1_000) / 1_000_000 }

    /// Quotes a string as JSON.
    package static func quote(_ text: String) -> String {
        var writer = JSONWriter()
        writer.string(text)
        return String(decoding: writer.bytes, as: UTF8.self)
    }
}
