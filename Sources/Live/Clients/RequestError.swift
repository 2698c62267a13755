import PatinaClient
import PatinaSim
import PatinaStore

/// Why a request to an agent failed, through whichever front end.
enum RequestError: Error, CustomStringConvertible {
    /// The agent rejected the SQL.
    case rejected(SQLFailure)
    /// The request changed nothing.
    case unavailable(String)
    /// There was no response, so a write may or may not be committed.
    case unknown(String)

    init(_ error: CodedError) {
        switch error.underlying {
        case .refused(_, _, let reason) where error.underlying.isTemporary: self = .rejected(SQLFailure(.temporary, reason))
        case .refused(_, _, let reason):
            self = .rejected(error.code.map { SQLFailure(code: $0, message: reason) } ?? SQLFailure(.other, reason))
        case .unreachable, .misuse: self = .unavailable("\(error)")
        case .broken, .malformed, .lost, .cancelled: self = .unknown("\(error)")
        }
    }

    /// The client has found the error itself, and sent nothing.
    init(_ error: StoreError) { self = .rejected(SQLFailure(code: error.code, message: "\(error)")) }

    /// Only a rejection can be the fault of the SQL.
    var failure: SQLFailure { if case .rejected(let failure) = self { failure } else { SQLFailure(.temporary, description) } }

    var description: String {
        switch self {
        case .rejected(let failure): failure.message
        case .unavailable(let reason), .unknown(let reason): reason
        }
    }
}
