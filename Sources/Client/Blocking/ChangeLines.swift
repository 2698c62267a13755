import PatinaWeb

/// The feed of all changes, line by line, for a thread that may block.
package final class ChangeLines {
    /// The id of the last change that was read; nil before the first line.
    package private(set) var last: UInt64?
    private let response: BlockingResponse
    private let place: String

    init(_ response: BlockingResponse, _ place: String) {
        self.response = response
        self.place = place
    }

    /// The next line without its end, and without blanks before it, once there is one; nil when the agent ends the feed.
    package func next() throws(AgentClientError) -> [UInt8]? {
        guard let line = try response.line(place) else { return nil }
        switch try AnswerLine(line, place) {
        case .position(let id), .missing(let id, _): last = id
        case .rowChange(let change): last = change.id
        case .failure(let reason, let code): throw .lost(request: place, reason: reason).with(code)
        default: throw .malformed(request: place, reason: "its lines are not those of the feed of changes")
        }
        return Array(line.drop { $0 == 0x20 })
    }
}
