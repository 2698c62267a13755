import PatinaAccess
import PatinaJSON
import PatinaProtocol
import PatinaStore

/// An admin command for `patina sim capture`. The client polls, so a long window holds no connection and does not delay a shutdown.
public enum AdminCaptureCommand: Hashable, Sendable {
    /// Returns `{"id":N}`.
    case begin(window: Duration)
    /// Returns no document while the survey runs, and then the pieces of a `ClusterObservation`, each as `{"observation":"HEX"}`.
    case fetch(id: UInt64)

    private static let pieceBytes = 256 * 1_024

    /// Returns nil unless `tag` is `Begin` or `Fetch` with valid content.
    init?(tag: String, _ content: JSONValue) {
        if tag == "Begin", let window = content["window_ms"]?.integer, SurveyLimits.window.contains(.milliseconds(window)) {
            self = .begin(window: .milliseconds(window))
        } else if tag == "Fetch", let id = content["id"]?.integer, id >= 0 {
            self = .fetch(id: UInt64(id))
        } else {
            return nil
        }
    }

    var json: JSONValue {
        switch self {
        case .begin(let window): .members(("Begin", .members(("window_ms", .integer(window.milliseconds)))))
        case .fetch(let id): .members(("Fetch", .members(("id", .unsigned(id)))))
        }
    }

    func answer(by node: any SurveyAccess) async -> [AdminResponse] {
        do throws(StoreError) {
            switch self {
            case .begin(let window): return [.json(.members(("id", .unsigned(try await node.beginSurvey(window: window))))), .success]
            case .fetch(let id): return Self.describe(try await node.fetchSurvey(id))
            }
        } catch {
            return [error == .closed ? .shuttingDown : .failure(error.description, code: error.code)]
        }
    }

    private static func describe(_ progress: SurveyProgress) -> [AdminResponse] {
        switch progress {
        case .running: return [.success]
        case .unknown:
            return [.failure("the capture has ended: the agent restarted, or another capture began in this cluster", code: .notFound)]
        case .finished(let observation):
            let bytes = observation.bytes
            let pieces = stride(from: 0, to: bytes.count, by: pieceBytes).map { hexadecimalString(bytes[$0...].prefix(pieceBytes)) }
            return pieces.map { AdminResponse.json(.members(("observation", .string($0)))) } + [.success]
        }
    }

    /// Decodes the documents of a finished survey.
    package static func observation(in documents: [JSONValue]) throws(MalformedInput) -> ClusterObservation {
        let digits = documents.flatMap { ($0["observation"]?.string ?? "").utf8.compactMap(hexadecimalValue) }
        return try ClusterObservation(bytes: (0..<digits.count / 2).map { digits[2 * $0] << 4 | digits[2 * $0 + 1] })
    }
}
