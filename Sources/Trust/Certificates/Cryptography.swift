import PatinaProtocol

/// Keys, signatures and the encoding of certificates. An agent uses GnuTLS, and the simulator has fake keys.
///
/// Private keys are PEM, public keys are a SubjectPublicKeyInfo in DER, and times are seconds since 1970. This module never looks inside
/// those encodings. It only concatenates the PEM of certificates, and sends it as text.
package protocol Cryptography: Sendable {
    /// Both return 32 bytes.
    func sha256(_ message: [UInt8]) -> [UInt8]
    func hmac(_ message: [UInt8], key: [UInt8]) -> [UInt8]
    func constantTimeEqual(_ candidate: [UInt8], _ secret: [UInt8]) -> Bool

    // MARK: Keys

    func makeKey() throws -> (pem: [UInt8], publicKey: [UInt8])
    /// The private key that follows from 32 secret bytes.
    func key(fromSeed seed: [UInt8]) throws -> [UInt8]
    func publicKey(of key: [UInt8]) throws -> [UInt8]
    /// Nil if the bytes are not a public key.
    func id(ofPublicKey publicKey: [UInt8]) -> PublicKeyID?
    func signature(of message: [UInt8], by key: [UInt8]) throws -> [UInt8]
    func verifies(_ signature: [UInt8], of message: [UInt8], publicKey: [UInt8]) -> Bool

    // MARK: Certificates

    func certificate(der: [UInt8]) -> DERCertificate?
    /// Invalid ones are left out.
    func certificates(pem: [UInt8]) -> [DERCertificate]
    /// The seconds by which a new certificate is backdated.
    var clockTolerance: Int { get }
    func makeRoot(generation: Int, now: Int) throws -> CAKey
    func issue(_ subject: CertificateSubject, by issuer: CAKey, now: Int, end: Int) throws -> DERCertificate
    /// Whether peers accept it as a member's, if they trust its issuer.
    func isMember(_ certificate: DERCertificate) -> Bool
    /// Ignores the dates.
    func isSigned(_ certificate: DERCertificate, by issuer: DERCertificate) -> Bool
    /// Verifies a chain as a handshake does, but ignores dates and revocations. Returns nil if peers accept it.
    ///
    /// - Parameter hasNewNames: also refuse forbidden names that a handshake accepts.
    func rejection(of chain: [DERCertificate], roots: [DERCertificate], hasNewNames: Bool) -> ChainRejection?
    /// Why the chain or its root is not valid at this time; nil if they are.
    func dateProblem(of chain: [DERCertificate], roots: [DERCertificate], now: Int) -> String?
}

/// What a CA issues a certificate for.
package enum CertificateSubject: Sendable {
    /// A signer's intermediate CA.
    case signer(publicKey: [UInt8])
    /// A member, as both server and client.
    case member(publicKey: [UInt8], hosts: [String])
    /// The key, names and purposes of another certificate.
    case renewal(of: DERCertificate)
}

/// Why peers would reject a certificate chain, whatever its dates.
///
/// Only the whole chain shows this, because the constraints of a CA apply to every certificate below it.
package struct ChainRejection: Error, Hashable, CustomStringConvertible {
    /// One line with the cause. Where possible, it names the CA and its constraint.
    package let description: String
    /// The chain names a trusted CA as its issuer, and that CA or an intermediate one has a constraint that the chain violates.
    package let violatesConstraint: Bool

    package init(_ description: String, violatesConstraint: Bool = false) {
        (self.description, self.violatesConstraint) = (description, violatesConstraint)
    }
}
