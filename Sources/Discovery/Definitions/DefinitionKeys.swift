import PatinaJSON

/// The schema of a service or check definition: the type of each key, and whether Patina supports it.
///
/// Keys are matched as in Consul: case-insensitively and ignoring underscores. If a key is repeated, the last value wins.
struct DefinitionKeys: Sendable {
    enum Use: Sendable {
        /// The key takes effect.
        case supported
        /// The key asks for nothing: it is part of a response that the client sends back, or a credential.
        case ignored
        /// The key is rejected, because silently ignoring it would mislead. The reason explains what to use instead. `unless` accepts the
        /// values that ask for nothing.
        case refused(String, unless: @Sendable (JSONValue) -> Bool)
    }

    indirect enum Content: Sendable {
        case text
        case number
        case flag
        /// A Go duration string, or a number of nanoseconds as older Go clients send it.
        case time
        /// A single element is accepted in place of a list.
        case list(Content)
        /// A map with arbitrary keys.
        case entries(Content)
        case object(DefinitionKeys)
        case anything
    }

    struct Key: Sendable {
        let name: String
        let content: Content
        let use: Use
        /// An alternative name.
        let alias: String?

        static func supported(_ name: String, _ content: Content = .text, alias: String? = nil) -> Key {
            Key(name: name, content: content, use: .supported, alias: alias)
        }

        static func ignored(_ name: String) -> Key { Key(name: name, content: .anything, use: .ignored, alias: nil) }

        /// Client libraries send empty values for unset fields, so those are accepted by default.
        static func refused(_ name: String, _ reason: String, unless: @escaping @Sendable (JSONValue) -> Bool = { $0.isUnset }) -> Key {
            Key(name: name, content: .anything, use: .refused(reason, unless: unless), alias: nil)
        }
    }

    let keys: [Key]
    private let places: [String: Int]

    init(_ keys: [Key]) {
        self.keys = keys
        var places: [String: Int] = [:]
        for (place, key) in keys.enumerated() {
            for name in [key.name, key.alias].compactMap(\.self) { places[Self.folded(name)] = place }
        }
        self.places = places
    }

    /// Looks up a key by any accepted spelling.
    func key(_ spelling: String) -> Key? { places[Self.folded(spelling)].map { keys[$0] } }

    private static func folded(_ name: String) -> String { name.lowercased().replacing("_", with: "") }

    // MARK: Reading

    /// Normalizes a definition: keys get their declared spelling and appear once, values get their declared type, and nulls are dropped.
    ///
    /// - Parameter isStored: the definition comes from the journal, possibly written by another release. Values of the wrong type had no
    ///   effect then and are ignored, and unknown keys are preserved.
    func read(_ value: JSONValue, isStored: Bool = false) throws(RegistryError) -> JSONValue {
        guard case .object(let members) = value else { throw RegistryError("Request decode failed: expected an object") }
        var result: [JSONValue.Member] = []
        for member in members where !member.value.isNull {
            guard let key = key(member.key) else {
                if isStored {
                    result.append(member)
                    continue
                }
                throw RegistryError("Request decode failed: json: unknown field \"\(member.key)\"")
            }
            do throws(RegistryError) {
                let value = try Self.read(member.value, key.content, key.name, isStored)
                if case .refused(let reason, let isHarmless) = key.use {
                    if isHarmless(value) { continue }
                    throw RegistryError("\(key.name) is not supported: \(reason)")
                }
                result.removeAll { $0.key == key.name }
                result.append(.init(key.name, value))
            } catch {
                guard isStored else { throw error }
            }
        }
        return .object(result)
    }

    private static func read(_ value: JSONValue, _ content: Content, _ name: String, _ isStored: Bool) throws(RegistryError) -> JSONValue {
        func refuse(_ wanted: String) -> RegistryError {
            RegistryError(
                "Request decode failed: \(name) must be \(wanted), not \(String(decoding: value.json().prefix(100), as: UTF8.self))")
        }
        switch (content, value) {
        case (.anything, _), (.text, .string), (.number, .integer), (.flag, .boolean): return value
        case (.text, .integer), (.text, .unsigned), (.text, .real), (.text, .boolean):
            return .string(String(decoding: value.json(), as: UTF8.self))
        case (.text, _): throw refuse("a string")
        case (.number, .string(let text)):
            guard let number = Int64(text) else { throw refuse("a number") }
            return .integer(number)
        case (.number, .real(let number)):
            guard let whole = Int64(exactly: number) else { throw refuse("a whole number") }
            return .integer(whole)
        case (.number, _): throw refuse("a number")
        case (.flag, .string("true")): return .boolean(true)
        case (.flag, .string("false")), (.flag, .string("")): return .boolean(false)
        case (.flag, _): throw refuse("true or false")
        case (.time, .string(let text)):
            guard text.isEmpty || GoDuration(text) != nil else { throw refuse("a duration with a unit, such as \"10s\" or \"1m30s\"") }
            return value
        case (.time, .integer(let nanoseconds)):
            // A small number such as 10 is not meant as nanoseconds, and the default is closer to the intent.
            let (seconds, rest) = nanoseconds.quotientAndRemainder(dividingBy: 1_000_000_000)
            return .string(nanoseconds < 1_000_000 ? "" : rest == 0 ? "\(seconds)s" : "\(nanoseconds)ns")
        case (.time, _): throw refuse("a duration with a unit, such as \"10s\" or \"1m30s\"")
        case (.list(let content), .array(let elements)):
            var result: [JSONValue] = []
            for element in elements where !element.isNull { result.append(try read(element, content, name, isStored)) }
            return .array(result)
        case (.list(let content), _): return .array([try read(value, content, name, isStored)])
        case (.entries(let content), .object(let members)):
            var result: [JSONValue.Member] = []
            for member in members where !member.value.isNull {
                result.append(.init(member.key, try read(member.value, content, "\(name).\(member.key)", isStored)))
            }
            return .object(result)
        case (.entries, _): throw refuse("an object")
        case (.object(let keys), .object): return try keys.read(value, isStored: isStored)
        case (.object, _): throw refuse("an object")
        }
    }
}

extension JSONValue {
    /// Adds a member at the end of an object, in place of any other with that key.
    func setting(_ key: String, to value: JSONValue) -> JSONValue {
        if case .object(let members) = self { .object(members.filter { $0.key != key } + [.init(key, value)]) } else { self }
    }

    /// Looks up a member as Consul does: `ServiceID`, `serviceid` and `service_id` are the same key.
    package func member(like key: String) -> JSONValue? {
        guard case .object(let members) = self else { return nil }
        let wanted = key.lowercased()
        return members.last { $0.key.lowercased().replacing("_", with: "") == wanted }?.value
    }
}
