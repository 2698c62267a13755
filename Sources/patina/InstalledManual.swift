import PatinaIO

/// The folder in which the packages install the manual and the example scenarios.
enum InstalledManual {
    private static let belowPrefix = "share/doc/patina"
    static let folder = "/usr/\(belowPrefix)"

    /// Finds a guide's `scenarios/…` path among the installed examples, unless the working directory has that file.
    static func locate(_ path: String) -> String {
        let relative = path.trimmingPrefix("./")
        guard relative.hasPrefix("scenarios/"), !Files.exists(path) else { return path }
        let prefix = Files.parent(of: Environment.executable).flatMap { Files.parent(of: $0) }
        let folders = (prefix.map { ["\($0)/\(belowPrefix)"] } ?? []) + [folder]
        return folders.map { "\($0)/\(relative)" }.first { Files.exists($0) } ?? path
    }
}
