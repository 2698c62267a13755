// Goal: an option whose value may be left out takes a word only when the arguments can do without it.
// Method: command lines of a command with two arguments, as lists of words.

import PatinaCommandLine
import Testing

private struct Pair: ParsableCommand {
    static let configuration = CommandConfiguration(commandName: "pair")

    @Argument(help: "The first.") var left: String
    @Argument(help: "The second.") var right: String
    @Option(help: "Another one.") var third: String?
    @Flag(help: "Less.") var quiet = false
    @Option(help: "A page.", alone: "-") var page: String?
}

@Suite struct OptionAloneTests {
    @Test(
        "parser: the value of an option may be left out",
        arguments: [
            ("a b", nil), ("a b --page", "-"), ("--page a b", "-"), ("a --page b", "-"), ("a b --page --quiet", "-"),
            ("--page a --third c b", "-"), ("--page -- a b", "-"), ("--page a -- b", "-"), ("a b --page p", "p"), ("--page p a b", "p"),
            ("a --page p --quiet b", "p"), ("--page p --third=c a b", "p"), ("--page=p a b", "p"), ("--page p -- a b", "p"),
        ] as [(String, String?)])
    func alone(line: String, page: String?) throws {
        let words = line.split(separator: " ").map(String.init)
        guard case .run(let command) = try Pair.parse(words, columns: 80) else { throw Sample.Unexpected(what: "text") }
        let pair = try #require(command as? Pair)
        #expect(pair.left == "a" && pair.right == "b" && pair.page == page)
    }
}
