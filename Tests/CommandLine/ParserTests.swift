// Goal: values get where they were declared, and what makes no sense is refused with a message that names it.
// Method: command lines of a sample program, as lists of words.

import PatinaCommandLine
import Testing

@Suite struct ParserTests {
    @Test("parser: without options all have their defaults")
    func defaults() throws {
        let fetch = try Sample.command(Fetch.self, "fetch", "it")
        #expect(fetch.thing == "it")
        #expect(fetch.parameters == [] && fetch.count == 3 && fetch.timeout == nil && fetch.seed == nil)
        #expect(!fetch.verbose && !fetch.json && !fetch.secret)
        #expect(fetch.global.configurationPath == "/etc/sample" && fetch.global.apiPort == nil)
    }

    @Test("parser: a value stands in the next word or behind an equals sign, options before or behind arguments")
    func values() throws {
        let fetch = try Sample.command(
            Fetch.self, "fetch", "--count", "5", "--timeout=0.5", "it", "--seed", "18446744073709551615", "--secret", "--param=a=b")
        #expect(fetch.thing == "it" && fetch.count == 5 && fetch.timeout == 0.5 && fetch.seed == .max && fetch.secret)
        #expect(fetch.parameters == ["a=b"])
    }

    @Test("parser: of a repeated option the last value counts, or all do where it says so")
    func repeated() throws {
        let fetch = try Sample.command(
            Fetch.self, "fetch", "--param", "a", "--count", "1", "it", "--param", "", "--count", "2", "--param", "a")
        #expect(fetch.count == 2)
        #expect(fetch.parameters == ["a", "", "a"])
    }

    @Test("parser: short names", arguments: [["-n", "7", "-v"], ["-n7", "-v"], ["-n=7", "-v"], ["-vn", "7"], ["-vn7"]])
    func shortNames(options: [String]) throws {
        guard case .run(let command) = try Sample.parse(["fetch", "it"] + options) else { throw Sample.Unexpected(what: "text") }
        let fetch = try #require(command as? Fetch)
        #expect(fetch.count == 7 && fetch.verbose && !fetch.json)
    }

    @Test("parser: global options stand before or after the command, the last one counts")
    func globalOptions() throws {
        #expect(try Sample.command(Fetch.self, "--config", "a", "fetch", "it").global.configurationPath == "a")
        #expect(try Sample.command(Fetch.self, "fetch", "it", "-c", "a").global.configurationPath == "a")
        let both = try Sample.command(Fetch.self, "-c", "a", "--api-port", "1", "fetch", "-c", "b", "it")
        #expect(both.global.configurationPath == "b" && both.global.apiPort == 1)
        #expect(try Sample.command(Inner.self, "-c", "a", "group", "inner").global.configurationPath == "a")
        #expect(try Sample.command(Inner.self, "group", "-c", "a", "inner").global.configurationPath == "a")
        #expect(try Sample.command(Inner.self, "group", "inner", "-c", "a").global.configurationPath == "a")
    }

    @Test("parser: two command lines know nothing of each other")
    func separate() throws {
        let first = try Sample.command(Fetch.self, "fetch", "it", "-c", "a", "--param", "a")
        let second = try Sample.command(Fetch.self, "fetch", "that")
        #expect(first.thing == "it" && first.global.configurationPath == "a" && first.parameters == ["a"])
        #expect(second.thing == "that" && second.global.configurationPath == "/etc/sample" && second.parameters == [])
    }

    @Test("parser: a negative number and a dash alone are values; behind two dashes all are")
    func dashes() throws {
        #expect(try Sample.command(Fetch.self, "fetch", "-", "--timeout", "-1.5").timeout == -1.5)
        #expect(try Sample.command(Fetch.self, "fetch", "-").thing == "-")
        #expect(try Sample.command(Fetch.self, "fetch", "--", "--json").thing == "--json")
        #expect(try Sample.command(Fetch.self, "fetch", "it", "--param=--json").parameters == ["--json"])
        #expect(try Sample.command(Join.self, "join", "a", "--", "--", "--help").others == ["--", "--help"])
    }

    @Test("parser: an argument that repeats takes the rest")
    func rest() throws {
        let join = try Sample.command(Join.self, "join", "a", "b", "c")
        #expect(join.first == "a" && join.others == ["b", "c"])
        #expect(try Sample.complaint("join", "a")[0] == "error: missing argument '<file>'")
    }

    @Test(
        "parser: a mistake is named, with what was expected",
        arguments: [
            (["fetch"], "missing argument '<name>'"),
            (["fetch", "it", "that"], "unexpected argument 'that'"),
            (["fetch", "it", "--count", "many"], "--count: must be a whole number, not 'many'"),
            (["fetch", "it", "--seed", "-1"], "--seed: must be a whole number, 0 or more, not '-1'"),
            (["fetch", "it", "--timeout", "soon"], "--timeout: must be a number, not 'soon'"),
            (["fetch", "it", "--api-port", "0"], "--api-port: '0' is no port, such as 8080."),
            (["fetch", "it", "--count"], "missing value for '--count <count>'"),
            (["fetch", "it", "--count", "--json"], "missing value for '--count <count>'"),
            (
                ["fetch", "it", "--param", "--x"],
                "missing value for '--param <text>'; one that begins with a dash is written --param='--x'"
            ),
            (["fetch", "it", "--json=yes"], "'--json' takes no value"),
            (["fetch", "it", "-jx"], "unknown option '-x'"),
            (["fetch", "it", "--json", "--verbose"], "--json and --verbose exclude each other."),
            (["group", "inner", "--least", "11"], "--least must not be above --most."),
        ])
    func mistakes(arguments: [String], message: String) throws {
        let error = #expect(throws: UsageError.self) { try Sample.parse(arguments) }
        let lines = try #require(error).description.split(separator: "\n")
        let command = arguments[0] == "group" ? "sample group inner" : "sample fetch"
        #expect(lines.first == "error: \(message)")
        #expect(lines.dropFirst().contains { $0.hasPrefix("Usage: \(command) ") })
        #expect(lines.last == "  See '\(command) --help' for more information.")
    }

    @Test("parser: in the manner of clap the program has another name, and stricter rules")
    func clap() throws {
        func outcome(_ words: String...) -> String {
            do {
                switch try Sample.parse(words, columns: 80, style: .clap(name: "other", version: "other 9")) {
                case .show(let text): return text
                case .run(let command): return (command as? Fetch).map { "\($0.count) \($0.global.configurationPath)" } ?? "runs"
                }
            } catch {
                return error.description
            }
        }
        #expect(outcome("-V") == "other 9")
        #expect(outcome("fetch", "--version").contains("unknown option '--version'"))
        #expect(outcome("group", "--help").contains("USAGE: other group") && outcome("group", "--help").contains("--config"))
        #expect(outcome("fetch", "it", "-v", "--verbose").contains("more than once"))
        #expect(outcome("fetch", "it", "--count", "-1").contains("--count='-1'"))
        #expect(outcome("-c", "a", "fetch", "it", "-c", "b", "--count=-1", "--param", "x", "--param", "y") == "-1 b")
    }

    @Test("parser: a mistake with an option comes with its help")
    func helpOfTheOption() throws {
        #expect(try Sample.complaint("fetch", "it", "-n", "many")[1] == "Help:  --count <count>  How often. (default: 3)")
        #expect(try Sample.complaint("fetch")[1] == "Help:  <name>  The thing.")
    }

    @Test("suggestions: a misspelt command or option gets the one that was meant, another word none")
    func suggestions() throws {
        #expect(try Sample.complaint("fecth", "it")[0] == "error: there is no command 'sample fecth'; did you mean 'sample fetch'?")
        let inner = try Sample.complaint("group", "iner")
        #expect(inner[0] == "error: there is no command 'sample group iner'; did you mean 'sample group inner'?")
        #expect(try Sample.complaint("nonsense")[0] == "error: there is no command 'sample nonsense'")
        #expect(try Sample.complaint("fetch", "--cuont", "2")[0] == "error: unknown option '--cuont'; did you mean '--count'?")
        #expect(try Sample.complaint("fetch", "--secert")[0] == "error: unknown option '--secert'", "a hidden option is given away")
        #expect(try Sample.complaint("--nothing-like-it")[0] == "error: unknown option '--nothing-like-it'")
    }
}
