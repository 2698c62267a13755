import PatinaClient
import PatinaCore
import PatinaFeeds
import PatinaIO
import PatinaRhai

/// An event that a `TemplateWorker` reports to its owner for logging.
public enum TemplateEvent: Sendable, Hashable {
    case written(path: String, bytes: Int)
    case warned(String)
    case failed(String)
    /// Lines of `print` and `debug` in the template.
    case printed(String)
}

/// Keeps one file up to date with its template, on a dedicated thread, until it is stopped. Failures are reported and retried.
public final class TemplateWorker: Sendable {
    /// How often the template's files are polled.
    static let pollInterval = Duration.milliseconds(500)
    /// A shorter `RenderingHold` is normal at a start, and is not reported.
    static let quietHold = Duration.seconds(5)
    /// Between attempts, doubled each time.
    static let pauses = Duration.milliseconds(250)...Duration.seconds(30)
    /// The longest pause while the agent does not know the rows of a query.
    static let unknownRowsPause = Duration.seconds(1)

    private let rule: TemplateRule
    private let client: AgentClient
    private let report: @Sendable (TemplateEvent) -> Void
    private let wakeup = TemplateSignal()
    private let pool: ScriptMemoryPool?
    private let failure = Monitor<TemplateError?>(nil)

    /// - Parameter pool: the memory that it shares with other templates.
    public init(
        _ rule: TemplateRule, client: AgentClient, pool: ScriptMemoryPool? = nil, report: @escaping @Sendable (TemplateEvent) -> Void
    ) {
        self.pool = pool
        self.rule = rule
        self.client = client
        self.report = report
    }

    public func start() { start(guardedBy: RenderingGuard()) }

    package func start(guardedBy gate: RenderingGuard) { startThread(named: "template") { self.run(gate) } }

    /// Renders immediately and overwrites external edits.
    public func renderNow() { wakeup.ask() }

    /// Stops the thread after its current work.
    public func stop() { wakeup.end() }

    /// A sentence for the status while the last attempt has failed. It leaves the reason to the log: a reason can quote rows that readers
    /// of the status may not see.
    public var problem: String? {
        failure.withLock { $0 }.map { fault in
            let what = fault.limit.map { "reached the limit \($0)" } ?? "or its command failed"
            return "the template \(rule.source) \(what), so \(rule.destination) may be out of date; the agent's log has the details"
        }
    }

    private func run(_ gate: RenderingGuard) {
        let renderer = TemplateRenderer(rule, pool: pool)
        let database = AgentDatabase(client) { [wakeup] in wakeup.ring() }
        let guarded = GuardedRenderer(client, database)
        var output = TemplateOutput(rule)
        var schedule = RenderSchedule()
        var looks = DestinationPoller()
        // The problems of the last attempt, so that they are not reported again.
        var reported: [TemplateEvent] = []
        var pause = Self.pauses.lowerBound
        // Renderings that leave the output as it is do not repeat a failed command before its time.
        var failedCommand: (error: TemplateError, retry: Instant)?
        while !wakeup.isOver {
            guard gate.begin() else {
                _ = wakeup.wait(until: .now + Self.pollInterval)
                continue
            }
            var retry: Instant?
            var hold: RenderingHold?
            var pending: [TemplateEvent] = []
            func reportOnce(_ event: TemplateEvent) {
                if !reported.contains(event) { report(event) }
                pending.append(event)
            }
            // The snapshot will include the changes that have been reported so far.
            _ = wakeup.wait(until: .now)
            if wakeup.takeRequest() {
                output.overwriteEdits()
                failedCommand = nil
            }
            schedule.begin(now: .now)
            var (rendered, isWritten) = (Instant?.none, false)
            do throws(TemplateError) {
                try renderer.load()
                let outcome = try guarded.render(renderer) { [report] in report(.printed($0)) }
                rendered = .now
                for warning in renderer.warnings { reportOnce(.warned(warning)) }
                gate.end()
                switch outcome {
                case .text(let text):
                    isWritten = try output.write(text)
                    if isWritten { report(.written(path: rule.destination, bytes: text.utf8.count)) }
                    if !isWritten, output.isPending, let failedCommand, .now < failedCommand.retry { throw failedCommand.error }
                    do throws(TemplateError) { if output.isPending { try output.runCommand() } } catch {
                        failedCommand = (error, .now + pause)
                        throw error
                    }
                case .held(let reason): hold = reason
                }
                pause = Self.pauses.lowerBound
                failure.withLock { $0 = nil }
            } catch {
                failure.withLock { $0 = error }
                reportOnce(.failed(error.description))
                gate.end()
                retry = .now + pause
                pause = min(pause * 2, guarded.lackedRows ? Self.unknownRowsPause : Self.pauses.upperBound)
            }
            schedule.finish(now: rendered ?? .now, changedOutput: isWritten, poll: database.pollInterval)
            if output.isEdited { reportOnce(editNotice) }
            reported = pending
            if let hold {
                wait(during: hold)
                continue
            }
            waitForChange(renderer, guarded, &output, &looks, &schedule, retry) { [editNotice, report] in
                guard !reported.contains(editNotice) else { return }
                reported.append(editNotice)
                report(editNotice)
            }
        }
    }

    /// Changes of the data do not matter meanwhile, because the next rendering reads all of it.
    private func wait(during hold: RenderingHold) {
        var reportAt: Instant? = .now + Self.quietHold
        repeat {
            let next = Instant.now + (reportAt == nil ? Self.pollInterval : RenderingHold.pollInterval)
            while !wakeup.isOver, Instant.now < next { _ = wakeup.wait(until: next) }
            if let due = reportAt, next >= due {
                reportAt = nil
                report(.warned(hold.description(of: rule.destination)))
            }
        } while !wakeup.isOver && hold.lasts(at: client)
    }

    private var editNotice: TemplateEvent {
        .warned(
            "\(rule.destination) was changed by hand or by another program. It is left alone until the template's output "
                + "changes; 'patina reload' makes an agent rewrite its files immediately")
    }

    /// - Parameters:
    ///   - retry: when to continue regardless, after a failure.
    ///   - noteEdit: called while the destination has external edits.
    private func waitForChange(
        _ renderer: TemplateRenderer, _ guarded: GuardedRenderer, _ output: inout TemplateOutput, _ looks: inout DestinationPoller,
        _ schedule: inout RenderSchedule, _ retry: Instant?, noteEdit: () -> Void
    ) {
        while !wakeup.isOver {
            let look = Instant.now + Self.pollInterval
            if wakeup.wait(until: min(look, retry ?? look, schedule.due ?? look)) { schedule.noteChange() }
            if wakeup.isRequested || schedule.due.map({ $0 <= .now }) == true { return }
            if renderer.hasChangedFiles { return }
            if let retry {
                if Instant.now >= retry || guarded.hasAgentRecovered { return }
            } else if looks.findsMove(at: .now, { output.hasMoved() }) {
                return
            }
            if output.isEdited { noteEdit() }
        }
    }
}

extension TemplateRule {
    /// Renders once, writes the output and runs the command.
    ///
    /// - Returns: warnings.
    public func renderOnce(_ client: AgentClient, print: @escaping (String) -> Void) throws(TemplateError) -> [String] {
        try renderOnce(client, commandMayFail: false, print: print)
    }

    /// - Parameter commandMayFail: if true, a command that starts but fails causes only a warning.
    package func renderOnce(
        _ client: AgentClient, commandMayFail: Bool, print: @escaping (String) -> Void
    ) throws(TemplateError) -> [String] {
        let renderer = TemplateRenderer(self)
        try renderer.load()
        let text = try GuardedRenderer(client, AgentDatabase(client)).renderSoon(renderer, print: print)
        var output = TemplateOutput(self)
        _ = try output.write(text)
        do throws(TemplateError) {
            if output.isPending { try output.runCommand() }
        } catch {
            guard commandMayFail, output.hasStartedCommand else { throw error }
            return renderer.warnings + [error.description]
        }
        return renderer.warnings
    }

    /// Only parses the template.
    ///
    /// - Returns: warnings.
    public func check() throws(TemplateError) -> [String] {
        let renderer = TemplateRenderer(self)
        try renderer.load()
        return renderer.warnings
    }

    /// A diff of what rendering would change in the destination. Empty if nothing would change.
    ///
    /// - Parameter warn: receives warnings.
    public func difference(
        _ client: AgentClient, print: @escaping (String) -> Void, warn: (String) -> Void = { _ in }
    ) throws(TemplateError) -> String {
        let renderer = TemplateRenderer(self)
        try renderer.load()
        let text = try GuardedRenderer(client, AgentDatabase(client)).renderSoon(renderer, print: print)
        for warning in renderer.warnings { warn(warning) }
        let present = TemplateOutput(self).present
        return TextDifference.unified(present.map { String(decoding: $0, as: UTF8.self) }, text, path: destination)
    }
}
