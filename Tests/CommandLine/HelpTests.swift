// Goal: help lists everything that can be typed, fits the terminal, and appears whenever the user asks for it.
// Method: the help of a sample program, word for word where the layout is the point.

import PatinaCommandLine
import Testing

@Suite struct HelpTests {
    @Test("help: of the program, whole")
    func root() throws {
        #expect(
            try Sample.shown(["--help"]) == """
                OVERVIEW: Shows what can be declared.

                One paragraph.

                Another one.

                USAGE: sample [--config <path>] [--api-port <port>] <subcommand>

                GLOBAL OPTIONS:
                  -c, --config <path>     The configuration. (default: /etc/sample)
                  --api-port <port>       A port.

                OPTIONS:
                  --generate-completion-script <bash|zsh|fish>
                                          Print a completion script for this shell.
                  --version               Show the version.
                  -h, --help              Show help information.

                SUBCOMMANDS:
                  fetch                   Fetches a thing.
                  group                   Has commands.
                  join                    Joins files.

                  See 'sample help <subcommand>' for detailed help.
                """)
    }

    private struct Sectioned: ParsableCommand {
        static let configuration = CommandConfiguration(
            commandName: "tool",
            sections: [CommandSection("Daily", subcommands: [Start.self]), CommandSection("Rare", subcommands: [Reset.self])])
    }

    private struct Start: ParsableCommand {
        static let configuration = CommandConfiguration(commandName: "start", abstract: "Start.")
    }

    private struct Reset: ParsableCommand {
        static let configuration = CommandConfiguration(commandName: "reset", abstract: "Reset.")
    }

    @Test("help: subcommands are listed under their titles, except with clap's rules")
    func sections() throws {
        func help(_ style: ParsingStyle) throws -> String {
            switch try Sectioned.parse(["--help"], columns: 80, style: style) {
            case .show(let text): text
            case .run: "no help"
            }
        }
        let (start, reset) = ("  start                   Start.\n", "  reset                   Reset.\n")
        #expect(try help(.own).contains("SUBCOMMANDS:\n\n Daily:\n\(start)\n Rare:\n\(reset)"))
        #expect(try help(.clap(name: "tool", version: "1")).contains("SUBCOMMANDS:\n\(start)\(reset)"))
    }

    @Test("help: of a command, its arguments first and the hidden ones left out")
    func command() throws {
        let text = try Sample.shown(["fetch", "--help"])
        #expect(text.contains("\n\nARGUMENTS:\n  <name>                  The thing.\n\nGLOBAL OPTIONS:\n"))
        #expect(text.contains("\n\nOPTIONS:\n  --param <text>          A parameter. May be repeated.\n"))
        #expect(text.contains("\n  -n, --count <count>     How often. (default: 3)\n"))
        #expect(!text.contains("secret") && !text.contains("SUBCOMMANDS") && !text.contains("generate-completion-script"))
        #expect(try Sample.shown(["join", "-h"]).contains("\nUSAGE: sample join <file> <file> ...\n"))
    }

    @Test("help: no line is wider than the terminal, and usage breaks between options", arguments: [40, 60, 100])
    func width(columns: Int) throws {
        let lines = try Sample.shown(["fetch", "--help"], columns: columns).split(separator: "\n")
        #expect(lines.allSatisfy { $0.count <= columns })
        let usage = lines.drop { !$0.hasPrefix("USAGE:") }.prefix { $0 != "ARGUMENTS:" }
        #expect(usage.count > 1)
        #expect(usage.allSatisfy { $0.count(where: { $0 == "[" }) == $0.count(where: { $0 == "]" }) })
    }

    @Test(
        "help: asked for in any way, also when the rest is wrong",
        arguments: [
            ["fetch", "--help"], ["help", "fetch"], ["fetch", "it", "-h"], ["fetch", "--nothing", "--help"],
            ["fetch", "--count", "--help"],
            ["fetch", "a", "b", "c", "--help"], ["-c", "x", "fetch", "--help"],
        ])
    func ways(arguments: [String]) throws {
        #expect(try Sample.shown(arguments).hasPrefix("OVERVIEW: Fetches a thing."))
    }

    @Test("help: of the program and of groups by the word help")
    func word() throws {
        #expect(try Sample.shown(["help"]) == Sample.shown(["--help"]))
        #expect(try Sample.shown(["help", "group", "inner"]) == Sample.shown(["group", "inner", "--help"]))
        #expect(try Sample.shown(["group", "--help"]).hasSuffix("\n  See 'sample help group <subcommand>' for detailed help."))
        #expect(try Sample.complaint("help", "nothing")[0] == "error: there is no command 'sample nothing'")
    }

    @Test("help: a group alone is an error that explains it", arguments: [[], ["group"]])
    func groupAlone(arguments: [String]) throws {
        let error = #expect(throws: UsageError.self) { try Sample.parse(arguments, columns: 80) }
        #expect(try #require(error).description == Sample.shown(arguments + ["--help"]))
    }

    @Test("version: of the program, from every command", arguments: [["--version"], ["fetch", "--version"], ["group", "--version"]])
    func version(arguments: [String]) throws {
        #expect(try Sample.shown(arguments) == "1.2.3")
    }
}
