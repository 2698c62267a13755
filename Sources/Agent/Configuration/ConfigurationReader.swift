import PatinaClient
import PatinaDNS
import PatinaProtocol

/// Reads typed values from the configuration tree, and produces uniform errors for invalid ones.
struct ConfigurationReader {
    let tree: ConfigurationTable
    /// Path of the file, for messages.
    let file: String
    var dialect = Dialect.current

    func has(_ key: String) -> Bool { value(key) != nil }

    func string(_ key: String) throws(ConfigurationError) -> String? {
        guard let value = value(key) else { return nil }
        // A token must be used exactly as written, which a number such as 1_000 or 1.50 would not be. Corrosion converts numbers, and its
        // clients rely on that.
        let isExact = SecurityKeys.isSecret(key) && (dialect == .patina || key == "api.consul.token")
        guard let text = isExact ? value.writtenText : value.asText else { throw invalid(key, value, "a quoted string") }
        guard !text.isEmpty else { throw invalid(key, value, "a non-empty string") }
        return text
    }

    /// A single-line string for display.
    func name(_ key: String, atMost bytes: Int) throws(ConfigurationError) -> String? {
        guard let text = try string(key) else { return nil }
        guard text.utf8.count <= bytes, text.unicodeScalars.allSatisfy({ $0.properties.generalCategory != .control }) else {
            throw invalid(key, .string(text), "a string of at most \(bytes) bytes without line breaks or other control characters")
        }
        return text
    }

    /// Reads a string or an array of strings.
    ///
    /// - Parameter skippingEmpty: drop empty strings instead of rejecting them.
    func strings(_ key: String, skippingEmpty: Bool = false) throws(ConfigurationError) -> [String]? {
        guard let value = value(key) else { return nil }
        let elements: [ConfigurationValue]
        switch value {
        case .array(let array): elements = array
        case .string, .text: elements = [value]
        case .integer, .real, .boolean, .table, .other: throw invalid(key, value, "an array of strings")
        }
        var result: [String] = []
        for element in elements {
            switch element {
            case .string(let text), .text(let text, _):
                if text.isEmpty, skippingEmpty { continue }
                guard !text.isEmpty else { throw invalid(key, value, "an array of non-empty strings") }
                result.append(text)
            case .integer, .real, .boolean, .array, .table, .other: throw invalid(key, value, "an array of strings")
            }
        }
        return result
    }

    func boolean(_ key: String) throws(ConfigurationError) -> Bool? {
        guard let value = value(key) else { return nil }
        guard let flag = value.asBoolean else { throw invalid(key, value, "true or false") }
        return flag
    }

    func integer(_ key: String, in range: ClosedRange<Int64>) throws(ConfigurationError) -> Int64? {
        try integer(key, in: range, documented: range)
    }

    /// For keys where Corrosion accepts a wider range: any value from `least` upward is clamped to `range`, with a warning.
    func integer(
        _ key: String, nearestIn range: ClosedRange<Int64>, least: Int64 = 0, _ warnings: inout [String]
    ) throws(ConfigurationError) -> Int64? {
        guard let number = try integer(key, in: least...Int64.max, documented: range) else { return nil }
        return Self.clamp(number, of: key, to: range, &warnings)
    }

    static func clamp(_ number: Int64, of key: String, to range: ClosedRange<Int64>, _ warnings: inout [String]) -> Int64 {
        let nearest = min(max(number, range.lowerBound), range.upperBound)
        if nearest != number { warnings.append("\(key) is \(number), and is treated as \(nearest)") }
        return nearest
    }

    /// - Parameter documented: the range that an error message states.
    func integer(_ key: String, in range: ClosedRange<Int64>, documented: ClosedRange<Int64>) throws(ConfigurationError) -> Int64? {
        guard let value = value(key) else { return nil }
        guard let number = value.asInteger, range.contains(number) else {
            throw invalid(
                key, value,
                "an integer from \(documented.lowerBound) \(documented.upperBound == .max ? "upward" : "to \(documented.upperBound)")")
        }
        return number
    }

    /// A table of strings, which may be empty.
    func texts(_ key: String) throws(ConfigurationError) -> [(key: String, value: String)] {
        guard let value = value(key) else { return [] }
        guard case .table(let table) = value else { throw invalid(key, value, "a table: { name = \"text\" }") }
        return try table.entries.map { entry throws(ConfigurationError) in
            guard let text = entry.value.writtenText else { throw invalid("\(key).\(entry.key)", entry.value, "a quoted string") }
            return (entry.key, text)
        }
    }

    /// Reads origins and normalizes them as browsers send them.
    func origins(_ key: String) throws(ConfigurationError) -> [String]? {
        try strings(key)?.map { String($0.hasSuffix("/") ? $0.dropLast() : $0[...]).lowercased() }
    }

    /// Names of hosts, or `*`.
    func hosts(_ key: String) throws(ConfigurationError) -> [String]? {
        guard let texts = try strings(key) else { return nil }
        for text in texts where text.contains(where: { "/@ ".contains($0) }) || (text != "*" && text.contains("*")) {
            throw invalid(key, .string(text), "names such as \"db.example.com\", without https:// and without a path, or \"*\"")
        }
        return texts
    }

    /// Reads the domain of a DNS zone.
    func domain(_ key: String) throws(ConfigurationError) -> String? {
        guard let text = try string(key) else { return nil }
        guard let name = DNSName(text), name != .root else { throw invalid(key, .string(text), "a domain such as \"consul\"") }
        return text
    }

    /// Reads a single DNS label.
    func label(_ key: String) throws(ConfigurationError) -> String? {
        guard let text = try string(key) else { return nil }
        guard !text.contains("."), DNSName(text) != nil else { throw invalid(key, .string(text), "at most 63 characters without a dot") }
        return text
    }

    func choice<Choice: RawRepresentable<String> & CaseIterable>(_ key: String) throws(ConfigurationError) -> Choice? {
        guard let text = try string(key) else { return nil }
        if let choice = Choice(rawValue: text) { return choice }
        let names = Choice.allCases.map { "\"\($0.rawValue)\"" }.joined(separator: " or ")
        throw invalid(key, .string(text), names)
    }

    func address(_ key: String) throws(ConfigurationError) -> Address? {
        guard let text = try string(key) else { return nil }
        return try address(text, of: key)
    }

    /// Reads an IP address or host name with a port. The name is resolved later.
    func place(_ key: String) throws(ConfigurationError) -> String? {
        guard let text = try string(key) else { return nil }
        if Address(text) != nil { return text }
        let parts = text.split(separator: ":", omittingEmptySubsequences: false)
        guard parts.count == 2, parts[0].contains(where: \.isLetter), !text.contains("/"), UInt16(parts[1]) != nil,
            (try? AgentURL("http://\(text)")) != nil
        else { throw invalid(key, .string(text), "an address or host name with a port, such as \"127.0.0.1:8500\" or \"localhost:8500\"") }
        return text
    }

    func addresses(_ key: String) throws(ConfigurationError) -> [Address]? {
        guard let texts = try strings(key) else { return nil }
        var result: [Address] = []
        for text in texts { result.append(try address(text, of: key)) }
        return result
    }

    func missing(_ key: String, example: String) -> ConfigurationError {
        let section = key.split(separator: ".").dropLast().joined(separator: ".")
        return .missing(key: key, section: section, file: file, example: example)
    }

    func invalid(_ key: String, _ value: ConfigurationValue, _ allowed: String) -> ConfigurationError {
        .invalid(
            key: key, value: SecurityKeys.isSecret(key) ? "invalid (value hidden)" : value.display, allowed: allowed,
            origin: origin(of: key))
    }

    /// - Parameter reason: the error from the component that would use the value.
    func unusable(_ key: String, _ reason: String) -> ConfigurationError { .unusable(key: key, reason: reason, origin: origin(of: key)) }

    private func origin(of key: String) -> String {
        switch value(key) {
        case .text(_, let variable): "environment variable \(variable)"
        case .string, .integer, .real, .boolean, .array, .table, .other, nil: file
        }
    }

    func value(_ key: String) -> ConfigurationValue? { tree[key.split(separator: ".").map(String.init)] }

    private func address(_ text: String, of key: String) throws(ConfigurationError) -> Address {
        guard let address = Address(text) else {
            throw invalid(key, .string(text), "an IP address and a port, such as \"127.0.0.1:8080\" or \"[::1]:8080\"")
        }
        return address
    }
}
