import PatinaSimMeasures
import PatinaSimScenario

/// What `patina compare` does: reads two results and puts them side by side.
public enum CompareCommand {
    /// Runs that one side may have.
    static let runsMaximum = 10_000

    /// - Parameters:
    ///   - left, right: each a `metrics.json`, the directory of a run, or a directory of such directories.
    ///   - floor: another result like `right`: how far two of the same kind are apart.
    /// - Throws: when one of them holds no run, or a file is damaged.
    public static func run(_ left: String, _ right: String, floor: String? = nil) throws(ScenarioError) -> Comparison {
        let sides = (try side(left), try side(right))
        let third: Comparison.Side? = if let floor { try side(floor) } else { nil }
        do {
            return try Comparison(sides.0, sides.1, floor: third)
        } catch {
            throw ScenarioError(file: left, line: nil, message: error.description)
        }
    }

    /// The comparison as one page, with the checks and scenarios that lie beside the metrics of its runs.
    package static func page(of comparison: Comparison) -> String {
        func folder(_ side: Comparison.Side) -> ComparedSide { ComparedSide(side, files: files(of: side.name)) }
        return ComparisonPage(comparison: comparison, left: folder(comparison.left), right: folder(comparison.right)).html
    }

    /// - Throws: when the file cannot be written, or is a result: whoever names one there has mixed up the words.
    package static func writePage(of comparison: Comparison, to file: String) throws(ScenarioError) {
        guard !file.hasSuffix(".json"), !file.hasSuffix(".toml"), !FileAccess.isDirectory(file) else {
            throw ScenarioError(file: file, line: nil, message: "this is no place for the page; name a file such as comparison.html")
        }
        do {
            try FileAccess.write(Array(page(of: comparison).utf8), to: file)
        } catch {
            throw ScenarioError(file: file, line: nil, message: "the page cannot be written: \(error.reason)")
        }
    }

    /// The `metrics.json` of each run of a result.
    private static func files(of path: String) -> [String] {
        guard FileAccess.isDirectory(path) else { return [path] }
        if FileAccess.exists("\(path)/metrics.json") { return ["\(path)/metrics.json"] }
        return FileAccess.names(in: path).map { "\(path)/\($0)/metrics.json" }.filter(FileAccess.exists)
    }

    private static func side(_ path: String) throws(ScenarioError) -> Comparison.Side {
        let files = files(of: path)
        guard !files.isEmpty, files.count <= runsMaximum else {
            throw ScenarioError(
                file: path, line: nil,
                message: files.isEmpty
                    ? "there is no metrics.json here or one folder below; patina sim run --out makes one" : "more than \(runsMaximum) runs")
        }
        var runs: [MetricsDocument] = []
        for file in files {
            do {
                runs.append(try MetricsDocument(json: try FileAccess.read(file)))
            } catch let failure as FileAccess.Failure {
                throw ScenarioError(file: file, line: nil, message: "the metrics cannot be read: \(failure.reason)")
            } catch {
                throw ScenarioError(file: file, line: nil, message: "no metrics of a run: \(error)")
            }
        }
        return Comparison.Side(name: path, runs: runs, shortcomings: files.compactMap(shortcoming))
    }

    /// Why the run of a `metrics.json` was unusable, as the report beside it says; nil when it was not, or there is none.
    private static func shortcoming(of file: String) -> String? {
        guard let text = try? FileAccess.read(FileAccess.resolve("report.json", besides: file)) else { return nil }
        return try? JSONDocument.parse(text).required("shortcomings").elements().first?.string()
    }
}
