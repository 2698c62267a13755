import PatinaCore

/// The text forms of attributes and addresses.
extension DNSZone {
    /// Quotes an attribute name as in RFC 1464: equals signs, backquotes, and leading or trailing whitespace.
    static func quoted(_ key: String) -> String {
        let blanks: Set<Character> = [" ", "\t"]
        let start = key.prefix { blanks.contains($0) }.count
        let end = key.count - key.reversed().prefix { blanks.contains($0) }.count
        return key.enumerated().reduce(into: "") { text, next in
            if next.element == "=" || next.element == "`" || next.offset < start || next.offset >= end { text.append("`") }
            text.append(next.element)
        }
    }

    static func address(reversed labels: [String]) -> Address? {
        let parts = labels.dropLast(2).reversed()
        if labels[labels.count - 2] == "in-addr" { return Address(parts.joined(separator: ".") + ":0") }
        let digits = parts.joined()
        guard parts.count == 32, digits.utf8.count == 32, let high = UInt64(digits.prefix(16), radix: 16),
            let low = UInt64(digits.suffix(16), radix: 16)
        else { return nil }
        return Address(high: high, low: low, port: 0)
    }
}
