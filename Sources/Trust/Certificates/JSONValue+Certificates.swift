import PatinaJSON
import PatinaProtocol

extension JSONValue {
    private static let (pemHeader, pemFooter, pemWidth) = (Array("-----BEGIN DATA-----".utf8), Array("-----END DATA-----".utf8), 64)
    private static let lineFeed = UInt8(ascii: "\n")

    package var keyID: PublicKeyID? { string.flatMap { PublicKeyID($0) } }

    func certificates(using crypto: any Cryptography) -> [DERCertificate] { crypto.certificates(pem: Array((string ?? "").utf8)) }

    /// Binary data, as a PEM block.
    init(binary bytes: [UInt8]) {
        let letters = Array(Base64.text(bytes).utf8)
        let body = stride(from: 0, to: letters.count, by: Self.pemWidth).map { Array(letters[$0...].prefix(Self.pemWidth)) }
        let lines: [[UInt8]] = [Self.pemHeader] + body + [Self.pemFooter]
        self = .string(String(decoding: lines.flatMap { $0 + [Self.lineFeed] }, as: UTF8.self))
    }

    var binary: [UInt8]? {
        let lines = Array((string ?? "").utf8).split(separator: Self.lineFeed)
        guard lines.first == Self.pemHeader[...], lines.last == Self.pemFooter[...] else { return nil }
        return Base64.decoded(lines.dropFirst().dropLast().flatMap { $0 })
    }
}
