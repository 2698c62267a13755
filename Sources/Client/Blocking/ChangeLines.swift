import PatinaWeb

/// Reads the change feed line by line with blocking calls.
package final class ChangeLines {
    /// The id of the last change that was read. Nil before the first line.
    package private(set) var last: UInt64?
    private let response: BlockingResponse
    private let place: String

    init(_ response: BlockingResponse, _ place: String) {
        self.response = response
        self.place = place
    }

    /// Waits for the next line and returns it without leading spaces or its line feed. Nil when the agent ends the feed.
    package func next() throws(AgentClientError) -> [UInt8]? {
        guard let line = try response.line(place) else { return nil }
        switch try ResponseLine(line, place) {
        case .position(let id), .missing(let id, _): last = id
        case .rowChange(let change): last = change.id
        case .failure(let reason, let code): throw .lost(request: place, reason: reason).with(code)
        default: throw .malformed(request: place, reason: "the response is not a change feed")
        }
        return Array(line.drop { $0 == 0x20 })
    }
}
