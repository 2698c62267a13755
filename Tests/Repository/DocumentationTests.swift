// Goal: what the documents tell a reader to type or to open is there.
// Method: commands are taken from the fenced shell blocks of the documents and looked up in the Makefile and in the sources of the
// command line; links are followed; scenarios must say what they are about.

import Testing

@Suite struct DocumentationTests {
    static let documents = ["README.md", "CONTRIBUTING.md", "ARCHITECTURE.md", "CHANGELOG.md"].compactMap(Tree.file)
    static let pages = ["docs", "results", "Sources"].flatMap { Tree.files(below: $0, suffix: ".md") }
    static let everyDocument = documents + pages + ["Tests/README.md", "packaging/README.md"].compactMap(Tree.file)
    static let makefile = Tree.file("Makefile")
    static let commandLine = CommandLineSources(
        Tree.files(below: "Sources/patina", suffix: ".swift") + ["Sources/CommandLine/CommonOptions.swift"].compactMap(Tree.file))

    @Test("repository: the documents of the root exist")
    func rootDocuments() {
        #expect(Self.documents.count == 4)
        #expect(Self.makefile != nil)
    }

    @Test("repository: every make target that a document names is in the Makefile")
    func makeTargets() throws {
        let targets = MakeTargets.parse(try #require(Self.makefile).text)
        #expect(targets.contains("help"))
        #expect(Self.everyDocument.flatMap { MakeTargets.check($0, targets: targets) } == [])
    }

    @Test("repository: every patina command and option that a document names is in the sources")
    func patinaCommands() {
        #expect(Self.commandLine.commands.contains(["sim", "run"]))
        #expect(Self.commandLine.options.isSuperset(of: ["--config", "--generate-completion-script"]))
        #expect(Self.everyDocument.flatMap(Self.commandLine.check) == [])
    }

    @Test("repository: every relative link of a document leads somewhere")
    func links() {
        #expect(Self.everyDocument.flatMap { Links.check($0, exists: Tree.exists) } == [])
    }

    @Test("repository: every file and type that a document names is in the sources")
    func sourceNames() {
        let packages = ["Package.swift", "Benchmarks/Package.swift"].compactMap(Tree.file)
        let sources = FileShapeTests.swift + packages + Tree.files(below: "Benchmarks/Sources", suffix: ".swift")
        let scripts = Tree.files(below: "scripts", suffix: ".py")
        let clients = Tree.files(below: "clients/python/src", suffix: ".py") + Tree.files(below: "clients/typescript/src", suffix: ".ts")
        #expect(Self.everyDocument.flatMap { SourceNames.check($0, sources: sources + scripts + clients) } == [])
    }

    @Test("repository: the manual of the Swift client begins with a program that is built")
    func swiftClient() throws {
        let manual = try #require(Tree.file("docs/reference/swift-client.md")).text
        let program = try #require(Tree.file("Tests/Client/Example/main.swift")).text
        #expect(manual.hasPrefix("# Patina for Swift\n\n```swift\n\(program)```\n"))
    }

    @Test("repository: every scenario says what it is about")
    func scenarios() {
        let scenarios = Tree.files(below: "scenarios", suffix: ".toml")
        #expect(scenarios.count >= 6)
        #expect(scenarios.flatMap(ScenarioHeader.check) == [])
    }

    @Test("make targets: an unknown one is reported, a known one is not")
    func unknownTarget() {
        let targets = MakeTargets.parse("help: ## List\nbuild: deps ## Build\n.PHONY: build\nhidden:\n")
        #expect(targets == ["help", "build", "hidden"])
        let text = "Run `make build`, not `make biuld`.\n\n```sh\nmake help && make nothing ONLY=x\n```\nThey make sense.\n"
        let found = MakeTargets.check(RepositoryFile(path: "README.md", text: text), targets: targets)
        #expect(found.map(\.line) == [1, 4])
        #expect(found.map(\.message).joined().contains("biuld"))
    }

    @Test("patina commands: an unknown command or option is reported, a known one is not")
    func unknownCommand() {
        let source = """
            @main struct Patina: ParsableCommand {
                static let configuration = CommandConfiguration(commandName: "patina", subcommands: [Sim.self])
            }
            struct Sim: ParsableCommand {
                static let configuration = CommandConfiguration(
                    commandName: "sim", subcommands: [SimRun.self])
            }
            struct SimRun: ParsableCommand {
                static let configuration = CommandConfiguration(commandName: "run")
                @Option(name: .customLong("set"), help: "x") var settings: [String] = []
                @Flag(help: "y") var dryRun = false
                @Argument var file: String
            }
            """
        let commands = CommandLineSources([RepositoryFile(path: "Sources/patina/A.swift", text: source)])
        #expect(commands.commands == [[], ["sim"], ["sim", "run"]])
        #expect(commands.options == ["--set", "--dry-run", "--help", "--version"])
        let text = """
            ```sh
            patina sim run a.toml --set b=c --dry-run
            .build/release/patina sim walk a.toml
            patina sim run a.toml --dryrun  # comment --nothing
            echo patina fly
            patina
            ```
            In prose `patina sim jump` counts too, "patina swims" does not.
            """
        let found = commands.check(RepositoryFile(path: "README.md", text: text))
        #expect(found.map(\.line) == [3, 4, 8])
    }

    @Test("source names: a file or type that is gone is reported, a part of a longer name is no such type")
    func goneName() {
        let sources = [RepositoryFile(path: "Sources/Store/RowMerger.swift", text: "struct RowMerger {}\nstruct LargeRowTests {}\n")]
        let text = """
            `RowMerger`, `RowMerger.merge(_:)`, `RowMerger.swift`, `Store/RowMerger.swift`, `Linux`, `rowMerger`
            `LargeRow`
            `Merger.swift`
            `RowSplitter.split(_:)`
            """
        let found = SourceNames.check(RepositoryFile(path: "docs/a.md", text: text), sources: sources)
        #expect(found.map(\.line) == [2, 3, 4])
    }

    @Test("links: a dead one is reported, anchors and the web are left alone")
    func deadLink() {
        let text = "[a](docs/a.md) [b](docs/b.md#part)\n[c](https://example.com/c) [d](#d)\n[e](docs/e.md)\n"
        let found = Links.check(RepositoryFile(path: "README.md", text: text)) { ["docs/a.md", "docs/b.md"].contains($0) }
        #expect(found.map(\.line) == [3])
        let below = Links.check(RepositoryFile(path: "docs/a.md", text: "[b](b.md) [r](../README.md)")) {
            ["docs/b.md", "README.md"].contains($0)
        }
        #expect(below == [])
    }

    @Test("scenarios: one without a sentence is reported", arguments: ["name = \"a\"\n", "about = \"\"\n", "# about = \"x y z\"\n"])
    func silentScenario(text: String) {
        #expect(ScenarioHeader.check(RepositoryFile(path: "scenarios/smoke/a.toml", text: text)).count == 1)
    }
}
