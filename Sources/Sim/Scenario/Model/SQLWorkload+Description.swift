import PatinaProtocol
import PatinaStore

/// Describes the transactions of a `sql` workload for reports.
extension SQLWorkload {
    /// The statements as they were written, on one line.
    package var text: String {
        statements.map { $0.text.split(whereSeparator: \.isWhitespace).joined(separator: " ") }.joined(separator: "; ")
    }

    /// The parameter values of a transaction, with each name listed once.
    ///
    /// - Parameter sent: the bound statements that the client sent.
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
