import PatinaHost
import PatinaJSON

/// A key with its value and flags, as Consul's transactions and export files have it in JSON.
package struct KeyValuePair: Hashable, Sendable {
    package let key: String
    package let cell: KeyValueCell

    /// The rule of `isValid(key:)`, for error messages.
    package static let keyRule =
        "must be UTF-8 without control characters, have no leading slash and no empty, '.' or '..' part, "
        + "and take at most \(encodedKeyBytes >> 10) KiB in a URL"

    /// The limit of a percent-encoded key. It leaves 4 KiB of a request's head for the rest of the URL and the headers.
    private static let encodedKeyBytes = 60 << 10

    /// The key for error messages, shortened if it is long.
    package var quotedKey: String {
        String(decoding: key.utf8.prefix(200), as: UTF8.self).debugDescription + (key.utf8.count > 200 ? "..." : "")
    }

    package static func isTooLong(key: String) -> Bool {
        let size = key.utf8.reduce(0) { size, byte in
            switch Unicode.Scalar(byte) {
            case "a"..."z", "A"..."Z", "0"..."9", "-", ".", "_", "~", "/": size + 1
            default: size + 3
            }
        }
        return size > encodedKeyBytes
    }

    /// Whether Consul's API could address the key in a URL.
    package static func isValid(key: String) -> Bool {
        guard !isTooLong(key: key) else { return false }
        var segments = key.utf8.split(separator: UInt8(ascii: "/"), omittingEmptySubsequences: false).map { Array($0) }
        if segments.count > 1, segments.last == [] { segments.removeLast() }
        return !segments.contains { [[], [0x2E], [0x2E, 0x2E]].contains($0) }
            && !key.unicodeScalars.contains { $0.value < 0x20 || $0.value == 0x7F || $0 == "\u{FFFD}" }
    }

    /// As in Consul, the case of field names is ignored, and a missing or null field is empty. The key may be invalid.
    package init(json: JSONValue) throws(KeyValueError) {
        guard case .object = json else { throw KeyValueError("expected an object") }
        func text(_ name: String) throws(KeyValueError) -> String {
            guard let value = json.member(like: name), !value.isNull else { return "" }
            guard let text = value.string else { throw KeyValueError("the \(name) must be a string") }
            return text
        }
        for name in ["namespace", "partition"] {
            guard ["", "default"].contains(try text(name)) else { throw KeyValueError("Patina has no \(name)s") }
        }
        key = try text("key")
        // Consul ignores line breaks, which `base64` inserts.
        guard let value = Base64.decoded(try text("value").utf8.filter { $0 != 0x0A && $0 != 0x0D }) else {
            throw KeyValueError("the value must be Base64")
        }
        guard value.count <= KeyValueTable.valueBytes else {
            throw KeyValueError("the value is over the limit of \(KeyValueTable.valueBytes) bytes")
        }
        switch json.member(like: "flags") ?? .null {
        case .null: cell = KeyValueCell(value)
        case .integer(let flags) where flags >= 0: cell = KeyValueCell(value, flags: UInt64(flags))
        case .unsigned(let flags): cell = KeyValueCell(value, flags: flags)
        default: throw KeyValueError("the flags must be a number from 0 to \(UInt64.max)")
        }
    }
}
