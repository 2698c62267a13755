import CCommit
import PatinaSim

/// The version of this source tree (see CHANGELOG.md) and the commit of this build.
enum Version {
    static let current = "0.7.0"
    /// The abbreviated commit, with `-dirty` if files were modified. It is nil unless `make` built the executable in a git checkout.
    static let commit = patina_commit().map { String(cString: $0) }
    /// What members report to each other, so that an operator can follow a rollout: `0.7.0+1a2b3c4d`, or `0.7.0+1a2b3c4d.unoptimised`.
    static let build = current + (details.isEmpty ? "" : "+" + details.joined(separator: "."))
    private static let details = [commit, BuildMode.isOptimised ? nil : "unoptimised"].compactMap { $0 }
    /// The version that Corrosion's release 1.0.0 reports. Patina reports it when called as `corrosion`.
    static let corrosion = "0.2.0-beta.0"
}
