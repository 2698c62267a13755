import PatinaCore
import PatinaWeb

/// Reads a query's result row by row with blocking calls. The columns are available at once.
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

    /// The code of the error line that ended the response.
    package var errorCode: ErrorCode? { reader.errorCode }

    /// The next row, or nil after the last. Throws if the stream ends early.
    package func next() throws(AgentClientError) -> [Value]? {
        reader.isComplete ? nil : try reader.read(try response.line(place), place)
    }
}
