/// Fills in the `${…}` expressions of a prepared query template for the name that a client asked for.
struct QueryTemplate: Sendable {
    private let query: PreparedQuery
    private let pattern: TextPattern?

    /// Throws if the pattern or an expression is invalid, so that rendering never fails.
    init(_ query: PreparedQuery) throws(PreparedQueryError) {
        self.query = query
        do throws(TextPattern.ParseError) { pattern = query.regexp.isEmpty ? nil : try TextPattern(query.regexp) } catch {
            throw PreparedQueryError(.invalid, "failed compiling template: Bad Regexp: \(error.reason)")
        }
        var invalid: String?
        _ = Self.mapped(query) { text in
            if Self.interpolated(text, name: "", prefix: "", groups: []) == nil { invalid = text }
            return text
        }
        guard let invalid else { return }
        throw PreparedQueryError(
            .invalid,
            "failed compiling template: Bad format '\(invalid)' in Service: use ${name.full}, ${name.prefix}, ${name.suffix} or ${match(N)}"
        )
    }

    /// - Parameter name: starts with the template's name, in any case.
    func rendered(for name: String) -> PreparedQuery {
        let groups = pattern?.groups(in: name) ?? []
        var result = Self.mapped(query) { Self.interpolated($0, name: name, prefix: query.name, groups: groups) ?? $0 }
        if query.removesEmptyTags { result.tags.removeAll(where: \.isEmpty) }
        return result
    }

    /// Transforms every string under `Service`, except the keys of metadata.
    private static func mapped(_ query: PreparedQuery, _ transform: (String) -> String) -> PreparedQuery {
        var result = query
        (result.service, result.near) = (transform(query.service), transform(query.near))
        result.regions = query.regions.map(transform)
        result.ignoredChecks = query.ignoredChecks.map(transform)
        result.tags = query.tags.map(transform)
        result.nodeMeta = query.nodeMeta.map { MetaEntry($0.key, transform($0.value)) }
        result.serviceMeta = query.serviceMeta.map { MetaEntry($0.key, transform($0.value)) }
        return result
    }

    /// Nil if an expression is unknown or not closed. `$${` stands for `${`.
    private static func interpolated(_ text: String, name: String, prefix: String, groups: [String]) -> String? {
        var (rest, result) = (text.utf8[...], [UInt8]())
        while !rest.isEmpty {
            if rest.starts(with: "$${".utf8) {
                result += "${".utf8
                rest = rest.dropFirst(3)
            } else if rest.starts(with: "${".utf8) {
                guard let end = rest.firstIndex(of: UInt8(ascii: "}")) else { return nil }
                let expression = String(decoding: rest[..<end].dropFirst(2).filter { $0 != UInt8(ascii: " ") }, as: UTF8.self)
                guard let value = value(of: expression, name, prefix, groups) else { return nil }
                result += value.utf8
                rest = rest[end...].dropFirst()
            } else {
                result.append(rest.removeFirst())
            }
        }
        return String(decoding: result, as: UTF8.self)
    }

    private static func value(of expression: String, _ name: String, _ prefix: String, _ groups: [String]) -> String? {
        switch expression {
        case "name.full": return name
        case "name.prefix": return prefix
        case "name.suffix": return String(name.unicodeScalars.dropFirst(prefix.unicodeScalars.count))
        // There are no network segments.
        case "agent.segment": return ""
        default:
            guard expression.hasPrefix("match("), expression.hasSuffix(")"), let number = Int(expression.dropFirst(6).dropLast()) else {
                return nil
            }
            return groups.indices.contains(number) ? groups[number] : ""
        }
    }
}
