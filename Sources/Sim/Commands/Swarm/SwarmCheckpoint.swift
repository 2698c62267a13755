import PatinaProtocol
import PatinaSimScenario

/// The file `swarm.json` of a swarm that is under way. It covers the first seeds without a gap, so their number says where to resume.
struct SwarmCheckpoint {
    private static let interval = Duration.seconds(10)

    private let path: String
    private var savedAt = Duration.zero

    init(in directory: String) { path = "\(directory)/swarm.json" }

    /// What an earlier run of the same swarm has done; `empty` if there was none.
    func read(continuing empty: SwarmReport) throws(ScenarioError) -> SwarmReport {
        guard !FileAccess.isMissing(path) else { return empty }
        let saved = try SwarmCommand.merge(files: [path])
        let differences = [
            (saved.scenarioHash != empty.scenarioHash, "scenario"), (saved.mutant != empty.mutant, "mutant"),
            (saved.from != empty.from || saved.count != empty.count || saved.runs > empty.count, "range of seeds"),
            (saved.shards != empty.shards || saved.shardCount != empty.shardCount, "shard"),
            (saved.guidance != nil, "kind of swarm"), (saved.build != empty.build, "build"),
        ]
        guard let (_, what) = differences.first(where: \.0) else { return saved }
        throw ScenarioError(
            file: path, line: nil,
            message: "cannot resume, because this report is for another \(what): repeat that command, or use a new folder")
    }

    mutating func saveIfDue(_ report: SwarmReport) throws(ScenarioError) {
        guard report.wallTime - savedAt >= Self.interval else { return }
        savedAt = report.wallTime
        try save(report)
    }

    /// An interruption leaves the previous report.
    func save(_ report: SwarmReport) throws(ScenarioError) {
        try SimulationCommand.write(report.json, to: path + ".new")
        do throws(FileAccess.Failure) { try FileAccess.move(path + ".new", to: path) } catch {
            throw ScenarioError(file: path, line: nil, message: "cannot write the file: \(error.reason)")
        }
    }
}
