import PatinaProtocol
import PatinaTrust

extension JoinToken {
    init(parsing text: String) throws(ParseError) { try self.init(parsing: text, using: .gnuTLS) }
    package init(text: String) throws(SetupError) { try self.init(text: text, using: .gnuTLS) }

    var text: String { text(using: .gnuTLS) }
    package func id() throws -> String { try id(using: .gnuTLS) }

    /// The key IDs of the certificates in a PEM text.
    static func rootIDs(_ pem: [UInt8]) -> [PublicKeyID] { DERCertificate.list(pem: pem).map(\.key) }
}
