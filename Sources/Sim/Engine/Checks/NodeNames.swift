import PatinaProtocol
import PatinaSimMeasures

/// Puts `node:4` where a sentence has the identity or the address of a node: those are what nodes, stores and checkers know, and
/// nothing in a scenario or a report says whose they are.
///
/// It works on finished sentences, so it costs a run nothing, and no checker can forget it.
package struct NodeNames {
    private let writer: (ActorID) -> Int?
    private let listener: (Address) -> Int?

    /// Both give nil for a stranger, who keeps the name that it has.
    package init(writer: @escaping (ActorID) -> Int?, listener: @escaping (Address) -> Int?) {
        (self.writer, self.listener) = (writer, listener)
    }

    /// The rows that break a rule are somebody's data, and stay as they are.
    package func rename(in report: inout SimulationReport) {
        for index in report.checks.indices where report.checks[index].answers == nil {
            report.checks[index].detail = named(report.checks[index].detail)
        }
    }

    /// What stands in single quotes is a value of a row, and is left alone.
    package func named(_ text: String) -> String {
        var (result, rest) = ("", text[...])
        while let first = rest.first {
            if first == "'", result.last == " ", let end = rest.dropFirst().firstIndex(of: "'") {
                result += rest[...end]
                rest = rest[end...].dropFirst()
            } else if let name = identity(&rest) ?? address(&rest) {
                result += name
            } else {
                // A whole word at a time: the end of one is no name.
                let length = max(1, rest.prefix { $0.isLetter || $0.isNumber }.count)
                result += rest.prefix(length)
                rest = rest.dropFirst(length)
            }
        }
        return result
    }

    /// Takes an identity off the front, with the version and the part of it that may follow: `…/134[0-2 of 2]`.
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
