import Glibc
import PatinaAgent
import PatinaClient
import PatinaCommandLine
import PatinaIO
import PatinaRhai
import PatinaTemplates

struct TemplateCommand: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "template",
        abstract: "Renders files from templates, and again whenever the data they show changes.",
        discussion: """
            Each template is SOURCE:DESTINATION or SOURCE:DESTINATION:COMMAND. The destination is replaced at once and keeps its mode, \
            owner and access lists. The command runs after each change of it, without a shell; when it fails it is tried again. What a \
            template can do is in docs/guides/templates.md.
            """)

    @OptionGroup(title: "Global options") var global: GlobalOptions
    @OptionGroup(title: "Options of the token", isInUsage: false) var shown: ShownTokenOptions

    @Argument(help: ArgumentHelp("What to render, where to, and what to run then.", valueName: "template"))
    var templates: [String] = []

    @Flag(name: [.short, .long], help: "Render each template once and exit: with 1 when one of them failed.")
    var once = false

    @Flag(help: "Only read the templates and say what is wrong with them. Needs no agent, and no DESTINATION.")
    var check = false

    @Flag(help: "Show what would change in the destinations, and write nothing.")
    var dryRun = false

    @Option(
        name: .customLong("limit"),
        help: ArgumentHelp(
            "What a template may cost, such as operations=1000000; 0: no limit. May be repeated. Names: "
                + "\(ScriptLimits.names.joined(separator: ", ")).",
            valueName: "name=number"))
    var limits: [String] = []

    func validate() throws {
        if templates.isEmpty, Dialect.current == .patina { throw ValidationError("missing argument '<template>'") }
        if [once, check, dryRun].filter(\.self).count > 1 {
            throw ValidationError("--once, --check and --dry-run exclude each other.")
        }
    }

    func run() throws {
        let rules = try templates.map(rule)
        if rules.isEmpty { return }
        if check { return try each(rules) { rule throws(TemplateFault) in try rule.check() } }
        for sentence in TemplateRule.sharedDestinations(of: rules) { Output.error("warning: \(sentence)") }
        let client = try global.client(shown)
        // Whoever reads from a destination may end.
        signal(SIGPIPE, SIG_IGN)
        let print = { (line: String) in Output.line(line) }
        for rule in rules where !dryRun && Files.exists(rule.source) && !Files.isDirectory(rule.source) {
            CommandLog.template.write(.info, "Watching and rendering \(Self.resolved(rule.source)) to \(rule.destination)")
        }
        if once {
            // Corrosion does not look at how the command ended, so units render first and have it reload a program that is yet to start.
            let mayFail = Dialect.current == .corrosion
            return try each(rules) { rule throws(TemplateFault) in try rule.renderOnce(client, commandMayFail: mayFail, print: print) }
        }
        if dryRun {
            return try each(rules) { rule throws(TemplateFault) in
                var warnings: [String] = []
                Output.bytes(Array(try rule.difference(client, print: print, warn: { warnings.append($0) }).utf8))
                return warnings
            }
        }
        let pool = TemplateRule.memoryPool(for: rules)
        for rule in rules {
            TemplateWorker(rule, client: client, pool: pool) { event in
                switch event {
                case .written(let path, let bytes): if Dialect.current == .patina { Output.error("wrote \(path), \(bytes) bytes") }
                case .warned(let text): Output.error("warning: \(text)")
                case .failed(let text): Output.error("\(text)\n(\(rule.destination) stays as it is)")
                case .printed(let line):
                    Output.line(line)
                    Output.flush()
                }
            }.start()
        }
        while true { pause() }
    }

    private static func resolved(_ path: String) -> String {
        guard let found = realpath(path, nil) else { return path }
        defer { free(found) }
        return String(cString: found)
    }

    private func rule(_ argument: String) throws -> TemplateRule {
        do {
            var rule = try check ? TemplateRule(checked: argument) : TemplateRule(argument: argument)
            for limit in limits {
                let parts = limit.split(separator: "=", maxSplits: 1)
                guard parts.count == 2, let number = Int(parts[1]), number >= 0, rule.limits.set(String(parts[0]), to: number) else {
                    throw ValidationError(
                        "'\(limit)' is no limit: write NAME=NUMBER with one of \(ScriptLimits.names.joined(separator: ", ")).")
                }
            }
            return rule
        } catch let fault as TemplateFault {
            throw ValidationError("\(fault)")
        }
    }

    /// One template that fails keeps no other from being done.
    private func each(_ rules: [TemplateRule], _ body: (TemplateRule) throws(TemplateFault) -> [String]) throws {
        var failures = 0
        for rule in rules {
            do {
                for warning in try body(rule) { Output.error("warning: \(warning)") }
            } catch {
                Output.error("\(error)")
                failures += 1
            }
        }
        Output.flush()
        if failures > 0 { throw Failure(failures == 1 ? "a template failed" : "\(failures) templates failed") }
    }
}
