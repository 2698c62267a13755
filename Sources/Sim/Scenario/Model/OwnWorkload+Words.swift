import PatinaProtocol
import PatinaStore

/// What a client of a workload of kind `sql` sent, for people.
extension OwnWorkload {
    /// The statements as they were written, on one line.
    package var text: String {
        statements.map { $0.text.split(whereSeparator: \.isWhitespace).joined(separator: " ") }.joined(separator: "; ")
    }

    /// What stood for the braces, each name once.
    ///
    /// - Parameter sent: what a client has made of the statements.
    package func parameters(of sent: [Statement]) -> [Statement.NamedValue] {
        var parameters: [Statement.NamedValue] = []
        for (template, statement) in zip(statements, sent) {
            guard case .positional(let values) = statement.parameters else { continue }
            for (name, value) in zip(template.names, values) where !parameters.contains(where: { $0.name == name }) {
                parameters.append(Statement.NamedValue(name: name, value: value))
            }
        }
        return parameters
    }
}
