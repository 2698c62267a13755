import CGnuTLS
import CNghttp2
import CNgtcp2
import CSQLite
import CZstd
import PatinaCommandLine
import PatinaJSON
import PatinaSim

/// `patina version`: identifies the build and the libraries that it has loaded, for bug reports and rollouts.
struct VersionCommand: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "version", abstract: "Print the version, the commit and the library versions.",
        discussion: "The output describes this executable. `patina cluster members` shows the build that each agent runs.")

    @OptionGroup var format: FormatOptions

    func run() {
        let libraries = [
            ("sqlite", sqlite3_libversion()), ("gnutls", gnutls_check_version(nil)), ("ngtcp2", ngtcp2_version(0)?.pointee.version_str),
            ("nghttp2", nghttp2_version(0)?.pointee.version_str), ("zstd", ZSTD_versionString()),
        ].map { (name: String, version: UnsafePointer<CChar>?) in (name, version.map { String(cString: $0) } ?? "unknown") }
        format.print(report: [
            ("version", .string(Version.current)), ("commit", Version.commit.map { .string($0) } ?? .null),
            ("libraries", .object(libraries.map { .init($0, .string($1)) })), ("optimised", .boolean(BuildMode.isOptimised)),
        ]) {
            Output.line("patina \(Version.current)")
            Output.line("commit \(Version.commit ?? "unknown")")
            for (name, version) in libraries { Output.line("\(name) \(version)") }
            if let note = BuildMode.timingNote { Output.line(note) }
        }
    }
}
