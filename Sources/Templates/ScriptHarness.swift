import PatinaJSON
import PatinaRhai

/// Runs a script that is described as JSON and returns its result as JSON, for `patina dev rhai` and for tests.
package enum ScriptHarness {
    /// - Parameter request: has `script`, and may have `mode`, `scope`, `modules` and `limits`.
    package static func answer(_ request: JSONValue) -> JSONValue {
        var limits = ScriptLimits()
        for member in request["limits"]?.members ?? [] {
            if case .integer(let number) = member.value { _ = limits.set(member.key, to: Int(number)) }
        }
        var printed: [JSONValue] = []
        var environment = ScriptEnvironment.system
        environment.source = { name in request["modules"]?[name]?.string }
        environment.print = { printed.append(.string($0)) }
        environment.debug = { text, position in printed.append(.string("debug \(position.line):\(position.column) \(text)")) }
        var members: [JSONValue.Member]
        do throws(ScriptError) {
            let scope = ScriptScope()
            if let before = request["scope"]?.string { _ = try ScriptProgram(before).run(scope: scope) }
            let form: ScriptProgram.Form = request["mode"]?.string == "expression" ? .expression : .script
            let value = try ScriptProgram(request["script"]?.string ?? "", form, limits: limits).run(environment, scope: scope)
            members = [.init("ok", .boolean(true)), .init("type", .string(value.typeName))]
            if value.typeName != "Fn" { members.append(.init("value", .string(value.notation))) }
        } catch {
            members = [.init("ok", .boolean(false)), .init("kind", .string(error.kind.rawValue))]
            let cause = error.syntaxCause ?? (error.calls.isEmpty ? nil : error.cause.rawValue)
            if let cause { members.append(.init("cause", .string(cause))) }
            members.append(.init("message", .string(error.message)))
            members.append(.init("line", error.position.isKnown ? .integer(Int64(error.position.line)) : .null))
            members.append(.init("position", error.position.isKnown ? .integer(Int64(error.position.column)) : .null))
        }
        if !printed.isEmpty { members.append(.init("printed", .array(printed))) }
        return .object(members)
    }
}

extension JSONValue {
    fileprivate var string: String? { if case .string(let text) = self { text } else { nil } }
    fileprivate var members: [Member] { if case .object(let members) = self { members } else { [] } }
}
