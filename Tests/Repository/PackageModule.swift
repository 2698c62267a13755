/// A module of Sources, as `Package.swift` declares it.
struct PackageModule: Hashable, Sendable {
    let name: String
    /// Its folder below `Sources`, such as `Store` or `Sim/Engine`.
    let folder: String
    /// What it may import: other modules, and module maps of the system's libraries.
    let dependencies: [String]

    /// Its folder directly below `Sources`. All modules of the simulator share one.
    var topFolder: String { String(folder.prefix(while: { $0 != "/" })) }

    /// Those of this repository, in the order of the file. None when there is no `Package.swift`.
    static let all = parse(Tree.file("Package.swift")?.text ?? "")

    static func parse(_ package: String) -> [PackageModule] {
        // Each begins with `.target(` or `.executableTarget(`. Those of tests have other paths.
        package.split(separator: "arget(").dropFirst().compactMap { piece -> PackageModule? in
            guard let name = piece.firstMatch(of: /name:\s*"([\w-]+)"/), let path = piece.firstMatch(of: /path:\s*"Sources\/([^"]+)"/)
            else { return nil }
            let list = piece.firstMatch(of: /dependencies:\s*\[([^\]]*)\]/)
            let dependencies = list.map { $0.output.1.matches(of: /"(\w+)"/).map { String($0.output.1) } }
            return PackageModule(name: String(name.output.1), folder: String(path.output.1), dependencies: dependencies ?? [])
        }
    }
}
