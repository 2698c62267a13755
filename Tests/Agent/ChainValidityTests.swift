import CGnuTLS
import Glibc
import Testing

@testable import PatinaAgent
@testable import PatinaTrust

@Suite("The dates of a certificate chain")
struct ChainValidityTests {
    private static let day = 86_400
    private let now = time(nil)

    private struct Pair {
        let certificate: X509Certificate
        let key: X509Key
        let pem: [UInt8]
    }

    /// A certificate that was issued and expires at these offsets from now.
    private func make(_ name: String, _ times: ClosedRange<Int>, isCA: Bool = true, by issuer: Pair? = nil) throws -> Pair {
        let key = try X509Key.makeP384()
        let made = try Certificates.make(commonName: name, now: now + times.lowerBound, end: now + times.upperBound)
        try made.set("key", gnutls_x509_crt_set_key(made.handle, key.handle))
        try made.set("basic_constraints", gnutls_x509_crt_set_basic_constraints(made.handle, isCA ? 1 : 0, -1))
        try made.sign(by: issuer?.certificate ?? made, issuer?.key ?? key)
        let pem = try made.pem()
        return Pair(certificate: try X509Certificate(pem: pem), key: key, pem: pem)
    }

    private func watch(_ chain: [UInt8], path: String = "cert.pem", ca: [UInt8]) throws -> WatchedCertificate {
        try #require(
            WatchedCertificate(.init(key: "cert", path: path, content: chain), ca: .init(key: "ca", path: "ca.pem", content: ca), now: now))
    }

    private func texts(_ watched: WatchedCertificate, after seconds: Int = 0) -> [String] {
        watched.findings(at: now + seconds, notice: 14 * Self.day).map(\.text)
    }

    @Test("chains: the CA that verifies the host counts, whatever else the file has, for PEM and DER")
    func ownCA() throws {
        let (old, new) = (try make("old", 0...5 * Self.day), try make("new", 0...900 * Self.day))
        let leaf = try make("leaf", 0...365 * Self.day, isCA: false, by: old)
        for watched in [try watch(leaf.pem, ca: new.pem + old.pem), try watch(derBytes(of: leaf.pem), path: "cert.der", ca: old.pem)] {
            #expect(texts(watched).count == 1 && texts(watched)[0].hasPrefix("the CA certificate ca.pem (ca) expires at"))
            #expect(watched.expiry.end == Int64(now + 5 * Self.day) && watched.expiry.caEnd == watched.expiry.end)
        }
        #expect(try texts(watch(make("leaf", 0...365 * Self.day, isCA: false, by: new).pem, ca: old.pem + new.pem)).isEmpty)
        let validity = try #require(ChainValidity(presented: [leaf.pem], trusted: [old.pem, new.pem], now: now))
        #expect(validity.dateProblem(at: now) == nil && validity.shortLivedCA != nil)
        #expect(validity.dateProblem(at: now + 6 * Self.day)?.hasPrefix("its CA has expired") == true)
    }

    @Test("chains: an intermediate CA and a start in the future are reported, and a self-renewing certificate only when it is late")
    func links() throws {
        let root = try make("root", 0...900 * Self.day)
        let intermediate = try make("intermediate", 0...12, by: root)
        let early = try make("leaf", Self.day...365 * Self.day, isCA: false, by: intermediate)
        let found = try texts(watch(early.pem + intermediate.pem, ca: root.pem), after: 12)
        try #require(found.count == 2)
        #expect(found[0].contains("is not valid before") && found[1].hasPrefix("an intermediate CA in cert.pem (cert) expired at"))

        let signer = try make(DERCertificate.signerName + "a", 0...800 * Self.day, by: root)
        let renewing = try watch(make("leaf", 0...100, isCA: false, by: signer).pem + signer.pem, ca: root.pem)
        #expect(texts(renewing, after: 70).isEmpty && texts(renewing, after: 80).count == 1)
    }
}
