import Glibc
import PatinaAgent
import PatinaCommandLine
import PatinaIO
import PatinaJSON
import PatinaProtocol
import PatinaSim
import PatinaStore

/// The command `patina sim capture`.
struct SimCapture: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "capture", abstract: "Measure a running cluster and write a scenario that simulates it.",
        discussion: """
            The command asks one agent through its admin socket, so it must run on that agent's host. The scenario has the cluster's \
            regions, round trips, settings, schema and write rates, and no row values. What the cluster measured during the window is \
            added to the folder NAME.measured, which "patina compare" reads. See docs/guides/capture-a-cluster.md.

            Exit codes: 0 the files were written; 1 the agent is unreachable or a file cannot be written; 2 an argument is invalid.
            """)

    @OptionGroup(title: "Global options") var global: GlobalOptions

    @Option(help: ArgumentHelp("The scenario file to write.", valueName: "file"))
    var out = "cluster.toml"

    @Option(help: ArgumentHelp("How long to measure, from 1s to 1h.", valueName: "duration"))
    var window = "30s"

    @Option(help: ArgumentHelp("How long the scenario runs, from 20s to 1h. (default: 55s to 2m, by the load)", valueName: "duration"))
    var duration: String?

    @Flag(help: "Replace the scenario and its schema file even if they were edited after an earlier capture.")
    var force = false

    @Option(help: ArgumentHelp("Capture a simulation of this scenario instead of a real cluster.", valueName: "file"))
    var simulated: String?

    @OptionGroup var format: FormatOptions

    /// `out` without its extension.
    private var stem: String { out.hasSuffix(".toml") ? String(out.dropLast(5)) : out }
    private var measuredFolder: String { stem + ".measured" }
    /// Has the hashes of the files as they were last captured, which show whether the user has edited them.
    private var hashFile: String { measuredFolder + "/scenario.sha256" }

    func run() async throws {
        guard let length = DurationText.duration(window), SurveyLimits.window.contains(length) else {
            throw Failure("--window \(window) is not a duration from 1s to 1h, such as 30s or 5m", code: 2)
        }
        let runTime = try duration.map { text in
            guard let time = DurationText.duration(text), time >= .seconds(20), time <= .seconds(3_600) else {
                throw Failure("--duration \(text) is not a duration from 20s to 1h, such as 30s or 5m", code: 2)
            }
            return time
        }
        guard let name = stem.split(separator: "/", omittingEmptySubsequences: false).last, !name.isEmpty, !FileAccess.isDirectory(out)
        else { throw Failure("--out \(out) is not a file name; use a name such as cluster.toml", code: 2) }
        // Fail before the window, not after it.
        let folder = FileAccess.resolve(".", besides: out)
        guard access(folder, W_OK) == 0 else { throw Failure("cannot write \(out): \(String(cString: strerror(errno)))") }

        let (observation, shared) = if let simulated { try simulate(simulated, for: length) } else { try await ask(for: length) }
        let captured = CapturedCluster(observation, name: String(name), shared: shared, duration: runTime)
        let schemaPath = FileAccess.resolve(captured.schemaFile, besides: out)
        var outputs = [(path: out, text: captured.scenario)]
        if let schema = captured.schema { outputs.append((schemaPath, schema)) }
        let edited = force ? nil : outputs.map { $0.path }.first { isEdited($0) }
        if let edited, !FileAccess.exists(out) {
            throw Failure("\(edited) is not the result of the last capture; choose another --out, or pass --force to replace it")
        }
        let isKept = edited != nil
        let schemaFile = captured.schema == nil || isKept ? nil : schemaPath
        if !isKept {
            for output in outputs { try write(output.text, to: output.path) }
            try write(outputs.map { hash(of: Array($0.text.utf8)) + "\n" }.joined(), to: hashFile, in: measuredFolder)
        }
        let windows = FileAccess.names(in: measuredFolder).compactMap { UInt32($0.dropFirst("window-".count)) }
        let added = "\(measuredFolder)/window-\(UInt64(windows.max() ?? 0) + 1)"
        var scenarioHash = ""
        do throws(ScenarioError) { scenarioHash = try Scenario.load(path: out).hash } catch { Output.error("warning: \(error)") }
        try write(captured.measured(scenarioHash: scenarioHash).json, to: added + "/metrics.json", in: added)
        try write(captured.baseline.json, to: measuredFolder + "/" + CapturedBaseline.fileName)

        let files: [(String, JSONValue)] = [
            ("scenario", .string(out)), ("scenario_written", .boolean(!isKept)), ("schema", schemaFile.map(JSONValue.string) ?? .null),
            ("measured", .string(measuredFolder)), ("windows", .integer(Int64(windows.count + 1))),
        ]
        format.print(report: files + captured.facts) { describe(captured, edited: edited, schemaFile, windows: windows.count + 1) }
        Output.flush()
    }

    private func describe(_ captured: CapturedCluster, edited: String?, _ schemaFile: String?, windows: Int) {
        Output.line("Captured \(captured.summary).")
        if let edited {
            Output.line("Kept the scenario, because \(edited) is not the result of the last capture. Pass --force to replace it.")
        } else {
            Output.line("Wrote \(out)\(schemaFile.map { " and \($0)" } ?? ""), with these guesses and simplifications:")
            for guess in captured.guesses { Output.line("  - \(guess)") }
        }
        Output.line("Added window \(windows) to \(measuredFolder)\(captured.latencySummary.map { ": writes propagated in \($0)" } ?? "").")
        for note in captured.measurementNotes { Output.line("  - \(note)") }
        Output.line("\nNext:\n  patina sim run \(Self.word(out))")
        guard captured.latencySummary != nil else { return }
        Output.line("  patina sim run \(Self.word(out)) --seeds 10 --out \(Self.word(stem + ".simulated"))")
        Output.line("  patina compare \(Self.word(stem + ".simulated")) \(Self.word(measuredFolder))")
    }

    /// Quotes a path for a shell if necessary.
    private static func word(_ path: String) -> String {
        path.allSatisfy { $0.isLetter || $0.isNumber || "/._-".contains($0) } ? path : "'\(path.replacing("'", with: "'\\''"))'"
    }

    private func hash(of bytes: [UInt8]) -> String { hexadecimalString(SHA256.digest(of: bytes)) }

    /// True if the file has content that the last capture did not write.
    private func isEdited(_ path: String) -> Bool {
        guard let bytes = try? FileAccess.readBytes(path) else { return false }
        let known = ((try? FileAccess.read(hashFile)) ?? "").split(separator: "\n")
        return !bytes.isEmpty && !known.contains(Substring(hash(of: bytes)))
    }

    private func write(_ text: String, to path: String, in folder: String? = nil) throws {
        do throws(FileAccess.Failure) {
            if let folder { try FileAccess.makeDirectory(folder) }
            try FileAccess.write(Array(text.utf8), to: path)
        } catch {
            throw Failure("cannot write \(path): \(error.reason)")
        }
    }

    // MARK: Observing

    private func simulate(_ file: String, for length: Duration) throws -> (ClusterObservation, DeclaredSchema?) {
        do throws(ScenarioError) {
            let scenario = try Scenario.load(path: InstalledManual.locate(file))
            return try SimulatedSurvey.observe(scenario, seed: scenario.seeds.first, window: length)
        } catch {
            throw Failure("\(error)", code: 2)
        }
    }

    private func ask(for length: Duration) async throws -> (ClusterObservation, DeclaredSchema?) {
        var client = AdminClient(path: try global.adminSocket())
        client.dialect = .patina
        let begun = try await send(.begin(window: length), to: client)
        guard let id = begun.first?["id"]?.integer.flatMap(UInt64.init(exactly:)) else { throw Failure("the agent sent an empty response") }
        let (start, total) = (Instant.now, (length + Survey.grace).components.seconds)
        let isTerminal = isatty(STDERR_FILENO) == 1
        if !isTerminal { Output.error("measuring the cluster for \(window)") }
        defer { if isTerminal { Output.progress("\r\u{1B}[K") } }
        while true {
            let done = min(total, (Instant.now - start).components.seconds)
            let bar = String(repeating: "#", count: Int(done * 30 / total)) + String(repeating: " ", count: Int(30 - done * 30 / total))
            if isTerminal { Output.progress("\rmeasuring [\(bar)] \(done) of \(total) s") }
            try await Task.sleep(for: .milliseconds(done + 1 < total ? 1_000 : 100))
            let documents = try await send(.fetch(id: id), to: client)
            if documents.isEmpty { continue }
            let shared = try await sharedSchema(client)
            do throws(MalformedInput) {
                return (try AdminCaptureCommand.observation(in: documents), shared)
            } catch {
                throw Failure("cannot read the agent's response: \(error); run the same release of patina as the agent")
            }
        }
    }

    private func sharedSchema(_ client: AdminClient) async throws -> DeclaredSchema? {
        do throws(AdminClient.Failure) {
            let schema = try await client.schema()
            return schema.isShared ? schema.tables : nil
        } catch .refused(let reason) {
            guard await client.lacksSchemaCommands() else { throw Failure("the agent did not describe its schema: \(reason); try again") }
            return nil
        } catch {
            throw Failure("\(error)")
        }
    }

    private func send(_ order: AdminCaptureCommand, to client: AdminClient) async throws -> [JSONValue] {
        let frames: [AdminResponse]
        do { frames = try await client.frames(of: .capture(order)) } catch { throw Failure("\(error)") }
        guard case .failure(let message, let code)? = frames.last else {
            return frames.compactMap { if case .json(let document) = $0 { document } else { nil } }
        }
        // The request is valid, so only an older agent finds it malformed.
        guard code == nil || code == .badRequest else { throw Failure(message) }
        throw Failure("this agent cannot capture its cluster; ask an agent of release 0.4.0 or later. Its peers may be older")
    }
}
