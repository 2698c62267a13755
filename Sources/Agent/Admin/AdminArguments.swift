import PatinaJSON
import PatinaProtocol

/// The arguments of an admin command, in either form that serde accepts: an object, whose unknown keys are ignored, or a positional array.
struct AdminArguments {
    private let names: [String]
    private let values: [JSONValue?]
    private let command: String

    /// - Parameter command: the command's name for error messages.
    init(_ names: [String], in content: JSONValue, of command: String) throws(AdminCommand.Malformed) {
        self.names = names
        self.command = command
        switch content {
        case .object: values = names.map { content[$0] }
        case .array(let elements) where elements.count == names.count: values = elements
        default: throw AdminCommand.Malformed(description: "\(command) takes an object with \(names.joined(separator: ", "))")
        }
    }

    func actor(_ name: String) throws(AdminCommand.Malformed) -> ActorID {
        guard let actor = value(name)?.string.flatMap(Self.uuid) else { throw needs(name, "a UUID") }
        return actor
    }

    func count(_ name: String) throws(AdminCommand.Malformed) -> UInt64 {
        switch value(name) {
        case .unsigned(let number)?: return number
        case .integer(let number)? where number >= 0: return UInt64(number)
        default: throw needs(name, "a non-negative integer")
        }
    }

    func optionalActor(_ name: String) throws(AdminCommand.Malformed) -> ActorID? { value(name) == nil ? nil : try actor(name) }

    func optionalText(_ name: String) throws(AdminCommand.Malformed) -> String? {
        guard let value = value(name) else { return nil }
        guard let text = value.string else { throw needs(name, "a string") }
        return text
    }

    /// Parses a UUID, also in braces or as a URN.
    static func uuid(_ text: String) -> ActorID? {
        if text.utf8.count == 38, text.hasPrefix("{"), text.hasSuffix("}") { return ActorID(String(text.dropFirst().dropLast())) }
        if text.utf8.count == 45, text.hasPrefix("urn:uuid:") { return ActorID(String(text.dropFirst(9))) }
        return ActorID(text)
    }

    /// Nil for `null` too.
    private func value(_ name: String) -> JSONValue? {
        names.firstIndex(of: name).flatMap { values[$0] }.flatMap { $0.isNull ? nil : $0 }
    }

    private func needs(_ name: String, _ kind: String) -> AdminCommand.Malformed {
        AdminCommand.Malformed(description: "\(command) needs \(kind) as \(name)")
    }
}
