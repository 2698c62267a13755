import PatinaProtocol

/// A root or a signer's intermediate CA, with its private key. Nothing that it issues outlives it.
package struct CAKey: Hashable, Sendable {
    package let certificate: DERCertificate
    /// As PEM.
    package let key: [UInt8]

    package init(certificate: DERCertificate, key: [UInt8]) { (self.certificate, self.key) = (certificate, key) }

    var crypto: any Cryptography { certificate.crypto }

    /// Throws unless peers would accept what a signer of this root issues. It tries that with a key that is then discarded.
    func checkSigners(now: Int) throws {
        let key = try crypto.makeKey()
        let signer = CAKey(certificate: try issueIntermediate(for: key.publicKey, now: now), key: key.pem)
        let member = try signer.issueMember(for: crypto.makeKey().publicKey, hosts: [], now: now, end: certificate.end)
        let advice = "Use another CA, or replace this one with `patina ca rotate`"
        if let rejection = crypto.rejection(of: [member, signer.certificate], roots: [certificate], hasNewNames: true) {
            throw CAError("peers would reject the certificates of a signer, because \(rejection). \(advice)")
        }
        guard signer.certificate.isSigned(by: certificate) else {
            let cause = crypto.rejection(of: [signer.certificate], roots: [certificate], hasNewNames: false).map { ", because \($0)" }
            throw CAError("peers would reject a signer's intermediate CA\(cause ?? ""). \(advice)")
        }
    }

    /// Issues a signer's intermediate CA, which is valid as long as this root is.
    package func issueIntermediate(for publicKey: [UInt8], now: Int) throws -> DERCertificate {
        // If it began now and the clock were ahead, the signer could issue nothing once the clock is corrected.
        let start = min(now, max(0, certificate.start) + crypto.clockTolerance)
        return try crypto.issue(.signer(publicKey: publicKey), by: self, now: start, end: limited(certificate.end, now: now))
    }

    /// Issues a certificate that a member can use as both server and client.
    package func issueMember(for publicKey: [UInt8], hosts: [String], now: Int, end: Int) throws -> DERCertificate {
        try crypto.issue(.member(publicKey: publicKey, hosts: hosts), by: self, now: now, end: limited(end, now: now))
    }

    /// Issues a certificate with the key, names and purposes of another.
    func renew(_ leaf: DERCertificate, now: Int, end: Int) throws -> DERCertificate {
        try crypto.issue(.renewal(of: leaf), by: self, now: now, end: limited(end, now: now))
    }

    private func limited(_ end: Int, now: Int) throws(CAError) -> Int {
        guard certificate.isValid(at: now) else {
            throw CAError("the CA \(certificate.key.short) has expired or is not valid yet: check the clock, or run `patina ca rotate`")
        }
        return min(end, certificate.end)
    }
}
