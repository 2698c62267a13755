import Glibc
import PatinaAgent
import PatinaClient
import PatinaCommandLine
import PatinaIO
import PatinaRhai
import PatinaTemplates

/// The command `patina template`.
struct TemplateCommand: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "template",
        abstract: "Render files from templates, and update them when the data changes.",
        discussion: """
            Each template is SOURCE:DESTINATION or SOURCE:DESTINATION:COMMAND. The destination is replaced atomically and keeps its mode, \
            owner and ACLs. COMMAND runs without a shell after each change, and is retried if it fails. See docs/guides/templates.md.
            """)

    @OptionGroup(title: "Global options") var global: GlobalOptions
    @OptionGroup(title: "Authentication options", isInUsage: false) var authentication: BearerTokenOptions

    @Argument(help: ArgumentHelp("SOURCE:DESTINATION, optionally followed by :COMMAND.", valueName: "template"))
    var templates: [String] = []

    @Flag(name: [.short, .long], help: "Render each template once and exit, with code 1 if any failed.")
    var once = false

    @Flag(help: "Only check the templates for errors. This needs no agent and no DESTINATION.")
    var check = false

    @Flag(help: "Show the changes to the destinations without writing them.")
    var dryRun = false

    @Option(
        name: .customLong("limit"),
        help: ArgumentHelp(
            "Set a resource limit, such as operations=1000000, or 0 for none. May be repeated. Names: "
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
        if check { return try each(rules) { rule throws(TemplateError) in try rule.check() } }
        for sentence in TemplateRule.sharedDestinations(of: rules) { Output.error("warning: \(sentence)") }
        let client = try global.client(authentication)
        // A destination may be a pipe whose reader exits.
        signal(SIGPIPE, SIG_IGN)
        let print = { (line: String) in Output.line(line) }
        for rule in rules where !dryRun && Files.exists(rule.source) && !Files.isDirectory(rule.source) {
            CommandLog.template.write(.info, "Watching and rendering \(Self.resolved(rule.source)) to \(rule.destination)")
        }
        if once {
            // Corrosion ignores the command's exit status. Some units rely on that, and reload a service that has not started yet.
            let mayFail = Dialect.current == .corrosion
            return try each(rules) { rule throws(TemplateError) in try rule.renderOnce(client, commandMayFail: mayFail, print: print) }
        }
        if dryRun {
            return try each(rules) { rule throws(TemplateError) in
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
                let seconds = parts.count == 2 && parts[0] == "seconds" ? DurationArgument(argument: String(parts[1]))?.seconds : nil
                guard parts.count == 2, let number = seconds ?? Int(parts[1]), number >= 0, rule.limits.set(String(parts[0]), to: number)
                else {
                    throw ValidationError(
                        "'\(limit)' is not a limit: use NAME=NUMBER with one of \(ScriptLimits.names.joined(separator: ", ")).")
                }
            }
            return rule
        } catch let fault as TemplateError {
            throw ValidationError("\(fault)")
        }
    }

    /// Runs `body` for every template, even if some fail.
    private func each(_ rules: [TemplateRule], _ body: (TemplateRule) throws(TemplateError) -> [String]) throws {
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
