import CGnuTLS
import PatinaProtocol
import Testing

@testable import PatinaRuntime

/// What a node says of its own certificates, before others refuse them.
@Suite("Own certificates")
struct OwnCertificatesTests {
    private let root: CertificateAuthority
    private let here: Address

    init() throws {
        root = try CertificateAuthority()
        here = try #require(Address("10.0.0.3:4001"))
    }

    private func problems(_ security: QUICSecurity, at address: Address? = nil) throws -> [String] {
        var certificates = OwnCertificates()
        let news = certificates.update(with: try TLSIdentity(security), address: address ?? here)
        #expect(news == certificates.problems)
        return news
    }

    @Test("own certificates: those that others take are not spoken of")
    func right() throws {
        #expect(try problems(root.mutualTLS(host: "10.0.0.3")).isEmpty)
        let pair = try root.issue(host: "10.0.0.9")
        #expect(try problems(.serverTLS(certificate: pair.certificate, key: pair.key, ca: nil)).isEmpty, "nobody verifies")
        #expect(try problems(.plaintext).isEmpty)
    }

    @Test("own certificates: one that is made for another address is named with the command for a new one, once")
    func otherAddress() throws {
        let identity = try TLSIdentity(root.mutualTLS(host: "10.0.0.4"))
        var certificates = OwnCertificates()
        let problem = try #require(certificates.update(with: identity, address: here).first)
        #expect(problem.contains("patina tls server generate 10.0.0.3") && certificates.problems == [problem])
        #expect(certificates.update(with: identity, address: here).isEmpty && certificates.problems == [problem])
        #expect(
            certificates.update(with: identity, address: try #require(Address("10.0.0.4:4001"))).isEmpty && certificates.problems.isEmpty)
    }

    @Test("own certificates: an intermediate CA for servers only is reported before clients are refused because of it")
    func limitedAuthority() throws {
        let between = try CertificateAuthority(name: "between", under: root, purposes: [GNUTLS_KP_TLS_WWW_SERVER])
        let pair = try between.issue(host: "10.0.0.3")
        let problem = try problems(.mutualTLS(certificate: pair.certificate, key: pair.key, ca: root.caFile))
        #expect(problem.count == 1 && problem[0].contains("add it to gossip.tls.ca_file"), "\(problem)")
        #expect(try problems(.mutualTLS(certificate: pair.certificate, key: pair.key, ca: between.caFile)).isEmpty)
    }

    @Test("own certificates: one of another CA is reported")
    func otherAuthority() throws {
        let other = try CertificateAuthority(name: "other")
        let pair = try other.issue(host: "10.0.0.3")
        #expect(try problems(.mutualTLS(certificate: pair.certificate, key: pair.key, ca: root.caFile)).count == 2)
    }
}
