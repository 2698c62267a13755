import PatinaCommandLine
import PatinaJSON
import PatinaTemplates

/// The command `patina dev rhai`.
struct DevRhai: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "rhai",
        abstract: "Evaluate Rhai scripts, with one JSON request and response per line.",
        discussion: """
            Each request has the key script, and optionally mode (run or expression), scope (a script to run first), modules (an object \
            of names and sources for import) and limits. A response has ok, type and value, or ok, kind, message and the position of the \
            error. It also has the printed output.
            """)

    func run() throws {
        while let line = readLine() {
            let answer: JSONValue
            do {
                answer = ScriptHarness.answer(try JSONValue(json: Array(line.utf8)))
            } catch {
                answer = .members(("ok", .boolean(false)), ("kind", .string("ErrorSystem")), ("message", .string("invalid JSON: \(error)")))
            }
            var writer = JSONWriter()
            answer.write(to: &writer)
            Output.bytes(writer.bytes + [UInt8(ascii: "\n")])
            // The caller may wait for each response before it sends the next request.
            Output.flush()
        }
    }
}
