/// A file beside the database, which is not replicated. All methods block.
package protocol LocalFile: Sendable {
    var path: String { get }
    /// Nil if the file does not exist.
    var size: Int? { get }

    func read(limit: Int) throws(FileFailure) -> [UInt8]
    /// Replaces the content atomically. Only the owner may read it.
    ///
    /// - Parameter isDurable: if false, a power loss may leave the old content, or an empty file.
    func replace(with bytes: [UInt8], isDurable: Bool) throws(FileFailure)
    /// Appends durably. After a failure, a part of the bytes may be there.
    func append(_ bytes: [UInt8]) throws(FileFailure)
    /// Returns false if it fails.
    func truncate(to size: Int) -> Bool
    /// Renames the file, and returns its new path; nil if that fails.
    func setAside() -> String?
}

package struct FileFailure: Error, Hashable, Sendable {
    package let reason: String

    package init(_ reason: String) { self.reason = reason }
}
