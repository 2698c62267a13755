import PatinaCore

/// Why a version could not be merged.
enum MergeFailure: Error {
    /// The chunk is invalid or conflicts with the local schema. It may be offered again. Nothing was written.
    case refused(String)
    /// The local schema lacks a table or column of the chunk. Nothing was written.
    case unknown(DeferralReason)
    /// A row cannot be merged now, and other rows have already been written.
    case constraint(String, RefusedChunk.Cause = .other)
    /// The chunk is valid but cannot be stored now, for a cause that sync must know. Nothing was written.
    case deferred(String, RefusedChunk.Cause)
    case store(StoreError)
}
