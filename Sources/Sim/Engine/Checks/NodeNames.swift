import PatinaProtocol
import PatinaSimMeasures

/// Replaces actor IDs and addresses in report text with names such as `node:4`, which is how scenarios refer to nodes.
///
/// It rewrites finished messages, so it costs nothing during a run and no check can omit it.
package struct NodeNames {
    private let writer: (ActorID) -> Int?
    private let listener: (Address) -> Int?

    /// Both closures return nil for an unknown node, whose ID or address is then left unchanged.
    package init(writer: @escaping (ActorID) -> Int?, listener: @escaping (Address) -> Int?) {
        (self.writer, self.listener) = (writer, listener)
    }

    /// Skips the results of SQL checks, because they quote user data.
    package func rename(in report: inout SimulationReport) {
        for index in report.checks.indices where report.checks[index].answers == nil {
            report.checks[index].detail = named(report.checks[index].detail)
            if let facts = report.checks[index].facts { report.checks[index].facts?.observation = named(facts.observation) }
        }
    }

    /// Text in single quotes is a value from a row and is left unchanged.
    package func named(_ text: String) -> String {
        var (result, rest) = ("", text[...])
        while let first = rest.first {
            if first == "'", result.last == " ", let end = rest.dropFirst().firstIndex(of: "'") {
                result += rest[...end]
                rest = rest[end...].dropFirst()
            } else if let name = identity(&rest) ?? address(&rest) {
                result += name
            } else {
                // Skip a whole word, so that its suffix is not mistaken for a name.
                let length = max(1, rest.prefix { $0.isLetter || $0.isNumber }.count)
                result += rest.prefix(length)
                rest = rest.dropFirst(length)
            }
        }
        return result
    }

    /// Consumes an actor ID, and the version and sequence range that may follow it: `…/134[0-2 of 2]`.
    private func identity(_ rest: inout Substring) -> String? {
        let word = rest.prefix(36)
        guard rest.dropFirst(8).first == "-", let node = ActorID(String(word)).flatMap(writer) else { return nil }
        rest = rest.dropFirst(word.count)
        let version = rest.dropFirst().prefix(while: \.isNumber)
        guard rest.first == "/", !version.isEmpty else { return "node:\(node)" }
        rest = rest.dropFirst(1 + version.count)
        guard rest.first == "[", let end = rest.firstIndex(of: "]") else { return "version \(version) of node:\(node)" }
        let changes = rest.dropFirst().prefix { $0 != " " && $0 != "]" }
        rest = rest[end...].dropFirst()
        return "version \(version) of node:\(node) (its changes \(changes))"
    }

    private func address(_ rest: inout Substring) -> String? {
        let host = rest.prefix { $0.isNumber || $0 == "." }
        guard !host.isEmpty, rest.dropFirst(host.count).first == ":" else { return nil }
        let word = rest.prefix(host.count + 1 + rest.dropFirst(host.count + 1).prefix(while: \.isNumber).count)
        guard let node = Address(String(word)).flatMap(listener) else { return nil }
        rest = rest.dropFirst(word.count)
        return "node:\(node)"
    }
}
