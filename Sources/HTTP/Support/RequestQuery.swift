import PatinaJSON
import PatinaProtocol
import PatinaStore
import PatinaWeb

/// Parses and validates a request's query parameters. Unknown parameters are ignored, and the first of repeated ones wins.
struct RequestQuery: Sendable {
    /// An invalid parameter value.
    struct Malformed: Error, Hashable, Sendable, CustomStringConvertible {
        let name: String
        let value: String
        let expected: String

        var description: String { "query parameter \(name) is \"\(value)\", but must be \(expected)" }
    }

    private let pairs: QueryPairs

    /// - Parameter text: the query string without the question mark, if there is one.
    init(_ text: String?) { pairs = QueryPairs(text) }

    /// The `timeout` parameter in seconds. The outer optional is nil if it is absent; the inner one is nil for 0, which means no limit.
    func timeout() throws(Malformed) -> Duration?? {
        guard let text = value("timeout") else { return nil }
        let expected = "a number of seconds from 0 to 1000000000"
        guard let seconds = Double(text), seconds.isFinite, (0...1e9).contains(seconds) else {
            throw Malformed(name: "timeout", value: text, expected: expected)
        }
        return .some(seconds == 0 ? nil : .nanoseconds(Int64(seconds * 1e9)))
    }

    /// A number of seconds, which may have a fraction.
    func seconds(_ name: String, upTo limit: Duration) throws(Malformed) -> Duration? {
        guard let text = value(name) else { return nil }
        let most = Double(limit.nanoseconds) / 1e9
        guard let seconds = Double(text), seconds.isFinite, (0...most).contains(seconds) else {
            throw Malformed(name: name, value: text, expected: "a number of seconds from 0 to \(Int(most))")
        }
        return .nanoseconds(Int64(seconds * 1e9))
    }

    func integer(_ name: String) throws(Malformed) -> Int64? {
        guard let text = value(name) else { return nil }
        guard let number = Int64(text) else { throw Malformed(name: name, value: text, expected: "an integer") }
        return number
    }

    func unsigned(_ name: String, upTo limit: UInt64 = .max) throws(Malformed) -> UInt64? {
        guard let text = value(name) else { return nil }
        guard let number = UInt64(text), number <= limit else {
            throw Malformed(name: name, value: text, expected: "an integer from 0 to \(limit)")
        }
        return number
    }

    func number(_ name: String) throws(Malformed) -> Double? {
        guard let text = value(name) else { return nil }
        guard let number = Double(text), number.isFinite else { throw Malformed(name: name, value: text, expected: "a number") }
        return number
    }

    func boolean(_ name: String) throws(Malformed) -> Bool? {
        switch value(name) {
        case nil: return nil
        case "true": return true
        case "false": return false
        case let text?: throw Malformed(name: name, value: text, expected: "true or false")
        }
    }

    func migration() throws(Malformed) -> MigrationTerms {
        switch value("migration") {
        case nil, "false": return .none
        case "true": return .declared
        case "force": return .forced
        case let text?: throw Malformed(name: "migration", value: text, expected: "true, false or force")
        }
    }

    /// `?blobs=base64`
    func blobForm() throws(Malformed) -> BlobForm {
        guard let text = value("blobs") else { return .numbers }
        guard text == "base64" else { throw Malformed(name: "blobs", value: text, expected: "base64, or left out for arrays of numbers") }
        return .base64
    }

    func text(_ name: String) -> String? { value(name) }

    private func value(_ name: String) -> String? { pairs[name] }
}
