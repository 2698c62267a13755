import PatinaCore
import PatinaSQLite

/// The configuration names tables, so a table remembers each configured name that it has given up.
extension DeclaredTable {
    /// The annotation's value is a list of quoted names in lower case.
    static let formerNamesKey = "patina.former_names"

    package func wasConfigured(as name: String) -> Bool {
        guard let list = annotations[key: Self.formerNamesKey] else { return false }
        return SQLScanner.words(of: Array(list.utf8)).containsBytewise(folded(name))
    }

    mutating func remember(configuredName name: String) {
        guard !wasConfigured(as: name) else { return }
        annotations[key: Self.formerNamesKey] = (annotations[key: Self.formerNamesKey].map { $0 + " " } ?? "") + quoted(folded(name))
    }
}
