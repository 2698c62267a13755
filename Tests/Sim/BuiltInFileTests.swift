// Goal: the scenarios and topologies in the executable equal the files in the repository, and are used only when no file exists.
// Method: comparison with the repository, and scenarios in a folder that has no topologies beside or above it.
import Testing

@testable import PatinaSim

@Suite struct BuiltInFileTests {
    private let repository = "\(ScenarioLibrary.root)../"

    @Test("built-in files: each text equals its file", arguments: (BuiltInFile.scenarios + BuiltInFile.topologies).map(\.path))
    func text(path: String) throws {
        let builtIn = try #require((BuiltInFile.scenarios + BuiltInFile.topologies).first { $0.path == path })
        #expect(try FileAccess.read(repository + path) == builtIn.text, "copy the file into BuiltInFile+Texts.swift")
    }

    @Test("built-in files: every topology of the repository is built in")
    func allTopologies() {
        #expect(FileAccess.names(in: repository + "topologies") == BuiltInFile.topologies.map { "\($0.name).toml" }.sorted())
    }

    @Test("built-in files: a scenario loaded by name has the hash of its file, and an unknown name lists the known ones")
    func scenarios() throws {
        let unknown = #expect(throws: ScenarioError.self) { try Scenario.load(path: "none-such") }
        for builtIn in BuiltInFile.scenarios {
            #expect(try Scenario.load(path: builtIn.name).hash == Scenario.load(path: repository + builtIn.path).hash)
            #expect(unknown?.description.contains(builtIn.name) == true)
        }
    }

    @Test("built-in files: a topology is found without a topologies folder, and an unknown name lists the known ones")
    func topologies() throws {
        func scenario(in folder: String, regions: String) throws(ScenarioError) -> Scenario {
            try Scenario.parse(Sample.text, file: folder + "a.toml", overrides: ["topology.regions=\(regions)"])
        }
        let builtIn = try scenario(in: "/nonexistent/", regions: "fly-19")
        #expect(builtIn.topology.regions.count == 19)
        #expect(try scenario(in: repository, regions: "fly-19").hash == builtIn.hash)
        let unknown = #expect(throws: ScenarioError.self) { try scenario(in: "/nonexistent/", regions: "mars") }
        #expect(unknown?.description.contains("fly-19") == true)
    }
}
