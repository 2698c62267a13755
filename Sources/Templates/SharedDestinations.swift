import PatinaIO

/// Detects templates that write the same file.
extension TemplateRule {
    /// A warning for each file that several templates write, which often results from a copied configuration block. Symlinks are resolved.
    public static func sharedDestinations(of rules: [TemplateRule]) -> [String] {
        var sources: [String: [String]] = [:]
        for rule in rules {
            // A pipe or a device may have several writers.
            guard case .file(let path)? = try? FileDestination(rule.destination) else { continue }
            sources[path, default: []].append(rule.source)
        }
        return sources.filter { $0.value.count > 1 }.sorted { $0.key < $1.key }.map { path, sources in
            "\(sources.count) templates write \(path) and overwrite each other: give each its own destination "
                + "(\(sources.joined(separator: ", ")))"
        }
    }
}
