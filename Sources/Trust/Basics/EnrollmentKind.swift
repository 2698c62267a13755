import PatinaProtocol

/// The first byte of an enrollment request. Except for `join`, the rest and the response are JSON.
package enum EnrollmentKind: UInt8, Sendable {
    case join = 1
    case renew = 2
    /// The public key for which the host would get an intermediate CA.
    case signerKey = 3
    /// A `RotationReport`.
    case report = 4
    /// The grants of a signer that has no record.
    case introduce = 5
    /// Whether one of these keys is revoked.
    case revoked = 6
    /// The roots and signers that the holder of a chain may have missed.
    case history = 7
    /// The host's key, signed with the key of its intermediate CA.
    case signerProof = 8

    typealias Handler = @Sendable (_ body: [UInt8], _ remote: Address) async -> [UInt8]

    package func request(_ body: [UInt8]) -> [UInt8] { [rawValue] + body }
}
