// Goal: a destination is whole at every moment, keeps what belongs to it, and its command runs when and only when it has to.
// Method: real files in a temporary folder; commands are small programs of the system.

import Foundation
import PatinaIO
import Testing

@testable import PatinaTemplates

@Suite struct TemplateOutputTests {
    private func withFolder(_ body: (String) throws -> Void) throws {
        let folder = try Files.makeTemporaryDirectory(prefix: "template-")
        defer { try? Files.remove(folder) }
        try body(folder)
    }

    @Test("template output: an existing file keeps its mode, and a link stays one")
    func mode() throws {
        try withFolder { folder in
            try Files.write(Array("old".utf8), to: "\(folder)/real")
            #expect(chmod("\(folder)/real", 0o640) == 0)
            #expect(symlink("\(folder)/real", "\(folder)/link") == 0)
            var output = TemplateOutput(try TemplateRule(argument: "x:\(folder)/link"))
            #expect(try output.write("new"))
            #expect(try !output.write("new"))
            #expect(try Files.text("\(folder)/real") == "new")
            #expect(try Files.linkTarget("\(folder)/link") == "\(folder)/real")
            let attributes = try FileManager.default.attributesOfItem(atPath: "\(folder)/real")
            #expect(attributes[.posixPermissions] as? Int == 0o640)
            #expect(try Files.list(folder) == ["link", "real"])
        }
    }

    @Test("template output: folders are made, and a command that failed is still due in another process")
    func pending() throws {
        try withFolder { folder in
            let place = "\(folder)/a/b/out"
            var failing = TemplateOutput(try TemplateRule(argument: "x:\(place):sh -c 'exit 3'"))
            #expect(try failing.write("text"))
            let fault = try #require(throws: TemplateError.self) { try failing.runCommand() }
            #expect(fault.description.contains("exit code 3"))
            var next = TemplateOutput(try TemplateRule(argument: "x:\(place):cp \(place) \(folder)/copy"))
            #expect(next.isPending)
            try next.runCommand()
            #expect(!next.isPending)
            #expect(try Files.text("\(folder)/copy") == "text")
        }
    }

    @Test("template output: a link in the place of its mark is never followed")
    func links() throws {
        try withFolder { folder in
            try Files.write(Array("precious".utf8), to: "\(folder)/other")
            #expect(symlink("\(folder)/other", "\(folder)/.out.pending") == 0)
            var output = TemplateOutput(try TemplateRule(argument: "x:\(folder)/out:false"))
            #expect(try output.write("text"))
            #expect(try Files.text("\(folder)/other") == "precious")
            #expect(output.isPending)
            // Again, with the mark that is there now.
            #expect(try output.write("more"))
            #expect(throws: SystemError.self) { try Files.linkTarget("\(folder)/.out.pending") }
        }
    }

    @Test("template output: a command that takes too long is ended, with what it started")
    func endless() throws {
        try withFolder { folder in
            var output = TemplateOutput(try TemplateRule(argument: "x:\(folder)/out:sh -c 'sleep 1000; true'"))
            let fault = try #require(throws: TemplateError.self) { try output.runCommand(limit: .milliseconds(20)) }
            #expect(fault.description.contains("signal 9"))
            var missing = TemplateOutput(try TemplateRule(argument: "x:\(folder)/out:/no/such/program"))
            #expect(throws: TemplateError.self) { try missing.runCommand() }
        }
    }

    @Test("template rules: what is only checked needs no destination")
    func checked() throws {
        #expect(try TemplateRule(checked: "a").source == "a")
        #expect(try TemplateRule(checked: "a:b:c d") == TemplateRule(argument: "a:b:c d"))
        #expect(throws: TemplateError.self) { try TemplateRule(checked: "") }
    }

    @Test(
        "template rules: what an argument means",
        arguments: [
            ("a:b", "a", "b", []), ("a:/etc/b:systemctl reload 'my app'", "a", "/etc/b", ["systemctl", "reload", "my app"]),
            ("a:b:curl http://x:80/ \"q \\\" r\"", "a", "b", ["curl", "http://x:80/", "q \" r"]), ("a:b:", "a", "b", []),
        ] as [(String, String, String, [String])])
    func rules(argument: String, source: String, destination: String, command: [String]) throws {
        let rule = try TemplateRule(argument: argument)
        #expect(rule.source == source && rule.destination == destination && rule.command == command)
    }

    @Test("template rules: what makes no sense is refused", arguments: ["", "a", "a:", ":b", "a:b:it's"])
    func refused(argument: String) { #expect(throws: TemplateError.self) { try TemplateRule(argument: argument) } }

    @Test("text difference: what diff -u shows")
    func difference() {
        let old = (1...12).map { "line \($0)\n" }.joined()
        let new = old.replacing("line 2\n", with: "second\n").replacing("line 12\n", with: "line 12")
        #expect(
            TextDifference.unified(old, new, path: "f") == """
                --- f
                +++ f
                @@ -1,5 +1,5 @@
                 line 1
                -line 2
                +second
                 line 3
                 line 4
                 line 5
                @@ -9,4 +9,4 @@
                 line 9
                 line 10
                 line 11
                -line 12
                +line 12
                \\ No newline at end of file

                """)
        #expect(TextDifference.unified(nil, "a\n", path: "f") == "--- /dev/null\n+++ f\n@@ -0,0 +1 @@\n+a\n")
        #expect(TextDifference.unified("a", "a", path: "f") == "")
    }
}
