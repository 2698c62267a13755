// Goal: a live run uses only the files that belong to it, and to the current machine at each address.
// Method: its directories in a temporary folder, without agents.

import PatinaIO
import Testing

@testable import PatinaLive

@Suite struct AgentFilesTests {
    @Test("live files: an existing directory is refused, because a failed run would remove it")
    func existingDirectory() throws {
        let folder = try Files.makeTemporaryDirectory(prefix: "patina-")
        defer { AgentFiles.remove(folder) }
        _ = try AgentFiles(nodes: 1, directory: folder, keeps: true)
        #expect(throws: LiveError.self) { try AgentFiles(nodes: 1, directory: folder, keeps: true) }
        #expect(throws: LiveError.self) { try AgentFiles(nodes: 1, directory: folder + "/new/..", keeps: true) }
    }

    @Test("live files: a new machine cannot restore a backup of the one that it replaced")
    func replacedBackups() throws {
        let folder = try Files.makeTemporaryDirectory(prefix: "patina-")
        defer { AgentFiles.remove(folder) }
        let files = try AgentFiles(nodes: 1, directory: folder, keeps: true)
        try Files.write([1], to: files.database(0))
        try files.disk.keep(0, mark: 1)
        try Files.makeDirectory(folder + "/new")
        try files.disk.replace(0, by: folder + "/new")
        try files.disk.restore(0, mark: 1, .kept)
        #expect(!Files.exists(files.database(0)))
    }
}
