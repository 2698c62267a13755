import PatinaCore
import PatinaWeb

/// The answer to a query as it comes, for a thread that may block: the columns at once, the rows one after another.
package final class BlockingRows {
    package let columns: [String]
    private let response: BlockingResponse
    private let place: String
    private var reader = RowReader()

    init(_ response: BlockingResponse, _ place: String) throws(AgentClientError) {
        self.response = response
        self.place = place
        _ = try reader.read(try response.line(place), place)
        columns = reader.columns ?? []
    }

    /// The next row; nil after the last. Throws also when the stream ends without its last line.
    package func next() throws(AgentClientError) -> [Value]? {
        reader.isComplete ? nil : try reader.read(try response.line(place), place)
    }
}
