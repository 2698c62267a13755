// Goal: the text of a template is where its destination is now, whatever was moved, linked or deleted, and harms nothing that is no file.
// Method: links, pipes and terminals of the test's own; nothing waits.

import Foundation
import PatinaIO
import PatinaProtocol
import Testing

@testable import PatinaTemplates

@Suite struct TemplateDestinationTests {
    private func withFolder(_ body: (String) throws -> Void) throws {
        let folder = try Files.makeTemporaryDirectory(prefix: "template-")
        defer { try? Files.remove(folder) }
        try body(folder)
    }

    @Test("template destination: a private file that was deleted comes back private")
    func deletedPrivateFile() throws {
        try withFolder { folder in
            var output = TemplateOutput(try TemplateRule(argument: "x:\(folder)/secret"))
            #expect(try output.write("text"))
            try #require(chmod("\(folder)/secret", 0o640) == 0)
            _ = output.hasMoved()
            try Files.remove("\(folder)/secret")
            #expect(try output.write("text"))
            #expect(try FileManager.default.attributesOfItem(atPath: "\(folder)/secret")[.posixPermissions] as? Int == 0o640)
        }
    }

    @Test("template destination: a link to a file that is not there yet stays a link")
    func dangling() throws {
        try withFolder { folder in
            try Files.makeDirectory("\(folder)/enabled")
            #expect(symlink("../available/web", "\(folder)/enabled/web") == 0)
            var output = TemplateOutput(try TemplateRule(argument: "x:\(folder)/enabled/web"))
            #expect(try output.write("text"))
            #expect(try Files.linkTarget("\(folder)/enabled/web") == "../available/web")
            #expect(try Files.text("\(folder)/available/web") == "text")
            #expect(symlink("releases/1", "\(folder)/current") == 0)
            var inside = TemplateOutput(try TemplateRule(argument: "x:\(folder)/current/etc/web"))
            #expect(try inside.write("text"))
            #expect(try Files.text("\(folder)/releases/1/etc/web") == "text")
        }
    }

    @Test("template destination: files that several templates write are named, however they are spelled")
    func shared() throws {
        try withFolder { folder in
            #expect(symlink("real", "\(folder)/link") == 0)
            func sentences(_ destinations: String...) throws -> [String] {
                TemplateRule.sharedDestinations(
                    of: try destinations.enumerated().map { try TemplateRule(source: "t\($0).rhai", destination: $1) })
            }
            let found = try sentences("\(folder)/real", "\(folder)/other", "\(folder)/./link")
            #expect(found.count == 1 && found[0].contains("2 templates write \(folder)/real ") && found[0].contains("t0.rhai, t2.rhai"))
            #expect(try sentences("\(folder)/a", "\(folder)/b", "/dev/null", "/dev/null", "/dev/stdout", "/dev/stdout").isEmpty)
        }
    }

    @Test("template destination: a file that is gone, or another behind a link or in a new folder, gets its text, and its command runs")
    func moved() throws {
        try withFolder { folder in
            for release in ["1", "2"] { try Files.makeDirectory("\(folder)/\(release)") }
            #expect(symlink("1", "\(folder)/current") == 0)
            var output = TemplateOutput(try TemplateRule(argument: "x:\(folder)/current/out:true"))
            func isWrittenAgain() throws -> Bool {
                guard output.hasMoved(), try output.write("text"), output.isPending else { return false }
                try output.runCommand()
                return try !output.hasMoved() && Files.text("\(folder)/current/out") == "text"
            }
            #expect(try isWrittenAgain())
            #expect(output.hasMoved() == false)
            #expect(unlink("\(folder)/current") == 0 && symlink("2", "\(folder)/current") == 0)
            #expect(try isWrittenAgain())
            try Files.remove("\(folder)/2/out")
            #expect(try isWrittenAgain())
            // Like a release that was unpacked again, with the file of another day.
            #expect(rename("\(folder)/2", "\(folder)/old") == 0)
            try Files.makeDirectory("\(folder)/2")
            try Files.write(Array("changed".utf8), to: "\(folder)/2/out")
            #expect(try isWrittenAgain())
            // Who takes the whole folder away may be about to put another in its place.
            try Files.remove("\(folder)/2")
            #expect(output.hasMoved() == false)
            try Files.makeDirectory("\(folder)/2")
            #expect(try isWrittenAgain())
        }
    }

    @Test("template destination: a manual edit stays, also while its command fails, until there is another text or it is overruled")
    func edited() throws {
        try withFolder { folder in
            let path = "\(folder)/out"
            var output = TemplateOutput(try TemplateRule(argument: "x:\(path):grep -q mended \(path)"))
            #expect(try output.write("text"))
            #expect(throws: TemplateError.self) { try output.runCommand() }
            // As editors do: another file under the same name.
            try Files.replace(path, with: Array("mended".utf8))
            #expect(try !output.write("text"))
            #expect(output.isEdited && output.isPending)
            try output.runCommand()
            #expect(output.hasMoved() == false && !output.isPending)
            #expect(try !output.write("text"))
            #expect(try Files.text(path) == "mended")
            #expect(try output.write("more"))
            #expect(!output.isEdited)
            try Files.write(Array("by hand".utf8), to: path)
            #expect(output.hasMoved() == false && output.isEdited)
            output.overwriteEdits()
            #expect(try output.write("more"))
            #expect(try Files.text(path) == "more")
            try Files.replace(path, with: Array("more".utf8))
            #expect(output.hasMoved() == false && !output.isEdited)
        }
    }

    @Test("template destination: a command whose mark cannot be taken away runs once")
    func stuck() throws {
        try withFolder { folder in
            try Files.makeDirectory("\(folder)/.out.pending/x")
            var output = TemplateOutput(try TemplateRule(argument: "x:\(folder)/out:true"))
            #expect(output.isPending)
            try output.runCommand()
            #expect(!output.isPending)
        }
    }

    @Test("template destination: what its command does to the file is no move")
    func processed() throws {
        try withFolder { folder in
            for command in ["sh -c 'echo more >>\(folder)/out'", "rm \(folder)/out"] {
                var output = TemplateOutput(try TemplateRule(argument: "x:\(folder)/out:\(command)"))
                #expect(try output.write("text"))
                try output.runCommand()
                #expect(output.hasMoved() == false)
                #expect(try !output.write("text"))
            }
        }
    }

    @Test("template destination: a terminal is written to and stays one")
    func device() throws {
        try withFolder { folder in
            // Without its other side a terminal discards unread output.
            var (terminal, side): (CInt, CInt) = (-1, -1)
            try #require(openpty(&terminal, &side, nil, nil, nil) == 0)
            defer {
                close(terminal)
                close(side)
            }
            let name = try Files.linkTarget("/proc/self/fd/\(side)")
            #expect(symlink(name, "\(folder)/link") == 0)
            var output = TemplateOutput(try TemplateRule(argument: "x:\(folder)/link:true"))
            #expect(output.present == nil)
            #expect(try output.write("text", timeout: .zero))
            #expect(output.isPending)
            try output.runCommand()
            #expect(try !output.write("text", timeout: .zero))
            #expect(output.hasMoved() == false && !output.isPending)
            var found = [UInt8](repeating: 0, count: 100)
            #expect(read(terminal, &found, found.count) == 4 && found.starts(with: Array("text".utf8)))
            // Another text, though Swift finds the two equal.
            #expect(try output.write("\u{e9}", timeout: .zero) && output.write("e\u{301}", timeout: .zero))
            #expect(try Files.list(folder) == ["link"])
        }
    }

    @Test("template destination: a pipe without a reader, and what is no file, are refused with the reason")
    func refused() throws {
        try withFolder { folder in
            #expect(mkfifo("\(folder)/pipe", 0o600) == 0)
            for (name, reason) in [("pipe", "the pipe has no reader"), ("", "it is a directory"), ("pipe/x", "Not a directory")] {
                var output = TemplateOutput(try TemplateRule(argument: "x:\(folder)/\(name)"))
                #expect(output.present == nil)
                let fault = try #require(throws: TemplateError.self) { try output.write("text", timeout: .zero) }
                #expect(fault.description.contains(reason))
            }
            #expect(try Files.list(folder) == ["pipe"])
            try Files.write(Array("source".utf8), to: "\(folder)/x")
            var output = TemplateOutput(try TemplateRule(argument: "\(folder)/x:\(folder)/../\(Files.name(of: folder))/x"))
            #expect(throws: TemplateError.self) { try output.write("text") }
            #expect(try Files.text("\(folder)/x") == "source")
        }
    }

    @Test("template destination: who keeps changing it is answered ever less often")
    func looks() {
        var looks = DestinationPoller()
        var now = Instant(nanoseconds: 1)
        var answers = 0
        for _ in 0..<3_600 {
            now = now + .seconds(1)
            if looks.findsMove(at: now, { true }) { answers += 1 }
        }
        #expect((12...20).contains(answers))
        // Once it is left alone, a move is found soon again.
        now = now + .seconds(300)
        #expect(!looks.findsMove(at: now) { false })
        #expect(looks.findsMove(at: now + .seconds(2)) { true })
    }
}
