/// How long the certificates that signers issue to hosts are valid.
package struct CertificateLifetime: Hashable, Sendable {
    private static let limits = 10...365 * 86_400
    private static let units: [(letter: Character, seconds: Int)] = [("d", 86_400), ("h", 3_600), ("m", 60), ("s", 1)]

    package static let usual = CertificateLifetime(valid: 90 * 86_400)
    package static let form = "a duration from 10s to 365d"

    package let seconds: Int

    private init(valid seconds: Int) { self.seconds = seconds }

    package init?(seconds: Int) {
        guard Self.limits.contains(seconds) else { return nil }
        self.seconds = seconds
    }

    package var text: String { Self.units.first { seconds % $0.seconds == 0 }.map { "\(seconds / $0.seconds)\($0.letter)" } ?? "" }
}
