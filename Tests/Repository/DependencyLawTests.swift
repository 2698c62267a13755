// Goal: no module imports a module or a library that the dependency law does not allow it.
// Method: every import in Sources is looked up in Package.swift; the compiler lets a module import whatever others have brought along.

import Testing

/// The dependency law: what each module may import. ARCHITECTURE.md shows it in section 1.
enum DependencyLaw {
    /// What comes with the toolchain. No module may import Foundation or Dispatch: they would make the executable four times as large.
    static let system: Set = ["Glibc", "Musl", "Darwin", "Synchronization"]

    /// Modules that do not use the C library, by folder below `Sources`: they are platform-independent, or rely on other modules.
    static let withoutSystem: Set = [
        "Core", "Protocol", "TOML", "JSON", "HCL", "Sim/Measures", "Sim/Disk", "Sim/Engine", "Sim/Report", "Access", "Client", "Host",
        "Tasks", "Trust",
    ]

    /// By folder below `Sources`: what `Package.swift` declares.
    static let allowed: [String: Set<String>] = {
        var imports: [String: Set<String>] = [:]
        for module in PackageModule.all {
            let libraries: Set<String> = withoutSystem.contains(module.folder) ? [] : system
            imports[module.folder] = libraries.union(module.dependencies)
        }
        // An agent uses the values of these modules from several threads, which takes a lock but not the C library.
        for folder in ["Access", "Host", "Trust"] { imports[folder]?.insert("Synchronization") }
        return imports
    }()

    /// The module folder of a path below `Sources`; the simulator has several.
    static func folder(of parts: [Substring]) -> String { parts[1] == "Sim" ? "Sim/\(parts[2])" : String(parts[1]) }

    static func check(_ file: RepositoryFile) -> [Violation] {
        let parts = file.path.split(separator: "/")
        guard parts.count >= 3, parts[0] == "Sources" else { return [] }
        let folder = folder(of: parts)
        guard let modules = allowed[folder] else {
            return [Violation(path: file.path, line: 1, message: "Package.swift has no module in Sources/\(folder); declare it first")]
        }
        // To tell code from comments takes long in a debug build; most files have nothing but plain imports that are allowed.
        let isPlain = file.lines.allSatisfy { line in !line.has("import") || importedModule(line).map(modules.contains) ?? false }
        guard !isPlain else { return [] }
        var violations: [Violation] = []
        for (index, line) in file.codeLines.enumerated() {
            guard line.has("import"), let module = importedModule(line), !modules.contains(module) else { continue }
            violations.append(
                Violation(
                    path: file.path, line: index + 1, message: "\(folder) must not import \(module) (dependency law, ARCHITECTURE.md)"))
        }
        return violations
    }

    /// The module of an import line, attributes and access levels aside: `Foo` for `@preconcurrency public import struct Foo.Bar`.
    static func importedModule(_ line: Substring) -> String? {
        let words = line.split(whereSeparator: \.isWhitespace)
        guard let position = words.firstIndex(of: "import"), position + 1 < words.count else { return nil }
        let prefixes: Set<Substring> = ["public", "package", "internal", "fileprivate", "private"]
        guard words[..<position].allSatisfy({ $0.hasPrefix("@") || prefixes.contains($0) }) else { return nil }
        let kinds: Set<Substring> = ["struct", "class", "enum", "protocol", "func", "var", "let", "typealias"]
        let name = kinds.contains(words[position + 1]) && position + 2 < words.count ? words[position + 2] : words[position + 1]
        return name.split(separator: ".").first.map(String.init)
    }
}

@Suite struct DependencyLawTests {
    @Test("repository: every import in Sources obeys the dependency law")
    func everyImportIsAllowed() {
        let files = Tree.files(below: "Sources", suffix: ".swift")
        #expect(files.count > 20, "the tree was not found")
        #expect(files.flatMap(DependencyLaw.check) == [])
    }

    @Test(
        "dependency law: a forbidden import is reported with its line",
        arguments: [
            ("Sources/Core/Basics/A.swift", "Foundation"), ("Sources/Protocol/Node/A.swift", "PatinaStore"),
            ("Sources/Protocol/A.swift", "OrderedCollections"), ("Sources/TOML/A.swift", "PatinaProtocol"),
            ("Sources/Store/A.swift", "Foundation"), ("Sources/Store/A.swift", "PatinaSim"),
            ("Sources/Sim/Commands/A.swift", "PatinaRuntime"), ("Sources/Sim/Commands/A.swift", "PatinaLive"),
            ("Sources/Sim/Scenario/A.swift", "PatinaSimEngine"), ("Sources/Sim/Engine/A.swift", "PatinaSimReport"),
            ("Sources/Sim/Engine/A.swift", "PatinaIO"), ("Sources/IO/A.swift", "NIOCore"), ("Sources/IO/A.swift", "FoundationEssentials"),
            ("Sources/Runtime/A.swift", "PatinaSim"), ("Sources/Runtime/A.swift", "PatinaAgent"), ("Sources/Web/A.swift", "PatinaHTTP"),
            ("Sources/HTTP/A.swift", "PatinaRuntime"), ("Sources/Access/A.swift", "PatinaIO"), ("Sources/Agent/A.swift", "PatinaSim"),
            ("Sources/Agent/A.swift", "PatinaCommandLine"), ("Sources/CommandLine/A.swift", "PatinaIO"),
            ("Sources/Live/A.swift", "PatinaRuntime"), ("Sources/Client/A.swift", "PatinaStore"), ("Sources/Client/A.swift", "PatinaAgent"),
            ("Sources/patina/A.swift", "PatinaWeb"), ("Sources/patina/A.swift", "Foundation"),
        ])
    func forbiddenImport(path: String, module: String) {
        let samples = ["import \(module)", "@preconcurrency public import struct \(module).Thing", "  private import \(module)"]
        for sample in samples {
            let found = DependencyLaw.check(RepositoryFile(path: path, text: "// header\n\n\(sample)\n"))
            #expect(found.map(\.line) == [3])
            #expect(found.first?.message.contains("must not import \(module)") == true)
        }
    }

    @Test("dependency law: an unknown module is reported")
    func unknownModule() {
        let found = DependencyLaw.check(RepositoryFile(path: "Sources/Attic/A.swift", text: "let a = 1\n"))
        #expect(found.count == 1)
        #expect(DependencyLaw.check(RepositoryFile(path: "Sources/Sim/Attic/A.swift", text: "let a = 1\n")).count == 1)
    }

    @Test("dependency law: an import in a comment, and the word elsewhere, are no imports")
    func noImports() {
        let text = "// import Foundation\nlet important = \"import Foundation\"\nfunc `import`() {}\n"
        #expect(DependencyLaw.check(RepositoryFile(path: "Sources/Protocol/A.swift", text: text)) == [])
    }
}
