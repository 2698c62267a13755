import Glibc
import PatinaCore

/// Validates a backup before it replaces anything: opens a scratch copy as an agent would, and verifies that copy.
///
/// Checking the file as it is would refuse backups that the next start repairs, such as those with indexes of another SQLite.
enum BackupValidation {
    /// The suffix of the scratch copy.
    static let suffix = "-trial"
    private static let cacheKiB = 32 << 10
    /// The most violations that the error lists.
    private static let shownLimit = 3

    /// - Throws: `StoreError.corrupt` when the file is damaged.
    static func run(_ path: String) throws(StoreError) {
        let scratch = path + suffix
        remove(scratch)
        defer { remove(scratch) }
        do { try FileOperations.copy(path, to: scratch) } catch { throw .busy(message: "the backup cannot be checked: \(error)") }
        var options = StoreOptions()
        (options.cacheKiB, options.reservesVersions) = (cacheKiB, false)
        let violations: [String]
        do throws(StoreError) {
            let store = try Store(.file(scratch), options: options)
            defer { store.close() }
            // A row for which an expression raises an error is no damage: the agent starts, and the row can be deleted.
            violations = try store.verified().violations
        } catch {
            guard case .corrupt(let message) = error else { throw error }
            violations = [message.replacing(DatabaseFiles.resolved(scratch) + ": ", with: "")]
        }
        guard !violations.isEmpty else { return }
        let more = violations.count > shownLimit ? "; and more" : ""
        throw .corrupt(
            message:
                "it is damaged (\(violations.prefix(shownLimit).joined(separator: "; "))\(more)). Nothing was replaced: use another backup")
    }

    private static func remove(_ scratch: String) {
        FileOperations.remove(scratch)
        unlink(scratch + ".lock")
    }
}
