import PatinaProtocol
import PatinaTrust

/// All keys and certificates that a run has made. A certificate's encoding is only its serial number in this table.
///
/// A simulation has one thread, which is why `Sendable` is unchecked here and in the other types of this folder.
final class CertificateTable: @unchecked Sendable {
    enum Role: Equatable {
        case root(generation: Int)
        case signer
        case member
    }

    struct Entry {
        let role: Role
        let key: PublicKeyID
        let issuer: PublicKeyID
        /// Seconds since 1970.
        let start: Int
        let end: Int
        var names: [UInt8] = []
    }

    /// Called with each new certificate, and the host key of the machine that has signed it.
    var issued: (Entry, _ machine: PublicKeyID, _ isRenewal: Bool) -> Void = { _, _, _ in }
    /// The host key of the machine that has made each CA's key. Never iterated.
    fileprivate(set) var owners: [PublicKeyID: PublicKeyID] = [:]
    /// Never iterated.
    fileprivate(set) var entries: [[UInt8]: Entry] = [:]
    private var random: Random

    init(random: Random) { self.random = random }

    func makeKey() -> PublicKeyID {
        guard let key = PublicKeyID(bytes: ActorID.random(using: &random).bytes) else { preconditionFailure("a key ID has 16 bytes") }
        return key
    }

    fileprivate func add(_ entry: Entry) -> [UInt8] {
        let serial = Array(String(random.next(), radix: 36).utf8)
        entries[serial] = entry
        return serial
    }
}

/// The fake cryptography of one machine. A private key, its public key and their ID are the same bytes, so nothing is secret, but a
/// signature by another key or of another message still fails.
struct SimulatedCryptography: Cryptography {
    private static let rootSeconds = 5 * 365 * 86_400
    private static let separator = UInt8(ascii: "\n")

    let table: CertificateTable
    /// The machine's host key.
    let machine: PublicKeyID
    let clockTolerance = 3_600

    func sha256(_ message: [UInt8]) -> [UInt8] {
        var (hasher, writer) = (Fingerprint.Hasher(), ByteWriter())
        hasher.combine(message)
        writer.write(hasher.finish())
        return writer.bytes + writer.bytes
    }

    func hmac(_ message: [UInt8], key: [UInt8]) -> [UInt8] { sha256(key + message) }
    func constantTimeEqual(_ candidate: [UInt8], _ secret: [UInt8]) -> Bool { candidate == secret }

    // MARK: Keys

    func makeKey() -> (pem: [UInt8], publicKey: [UInt8]) {
        let key = table.makeKey()
        table.owners[key] = machine
        return (key.bytes, key.bytes)
    }

    func key(fromSeed seed: [UInt8]) -> [UInt8] { Array(sha256(seed).prefix(PublicKeyID.size)) }
    func publicKey(of key: [UInt8]) -> [UInt8] { key }
    func id(ofPublicKey publicKey: [UInt8]) -> PublicKeyID? { PublicKeyID(bytes: publicKey) }
    func signature(of message: [UInt8], by key: [UInt8]) -> [UInt8] { hmac(message, key: key) }
    func verifies(_ signature: [UInt8], of message: [UInt8], publicKey: [UInt8]) -> Bool { signature == hmac(message, key: publicKey) }

    // MARK: Certificates

    func certificate(der: [UInt8]) -> DERCertificate? { table.entries[der].map { certificate($0, serial: der) } }

    func certificates(pem: [UInt8]) -> [DERCertificate] { pem.split(separator: Self.separator).compactMap { certificate(der: Array($0)) } }

    func makeRoot(generation: Int, now: Int) throws -> CAKey {
        let key = makeKey().pem
        let entry = try entry(.root(generation: generation), for: key, by: key, now: now, end: now + Self.rootSeconds)
        return CAKey(certificate: certificate(entry, serial: table.add(entry)), key: key)
    }

    func issue(_ subject: CertificateSubject, by issuer: CAKey, now: Int, end: Int) throws -> DERCertificate {
        var made: CertificateTable.Entry
        var isRenewal = false
        switch subject {
        case .signer(let key): made = try entry(.signer, for: key, by: issuer.key, now: now, end: end)
        case .member(let key, let hosts):
            made = try entry(.member, for: key, by: issuer.key, now: now, end: end)
            made.names = Array(hosts.joined(separator: ",").utf8)
        case .renewal(let old):
            made = try entry(.member, for: old.publicKey, by: issuer.key, now: now, end: end)
            (made.names, isRenewal) = (old.names, true)
        }
        table.issued(made, machine, isRenewal)
        return certificate(made, serial: table.add(made))
    }

    func isMember(_ certificate: DERCertificate) -> Bool { !certificate.isCA }

    func isSigned(_ certificate: DERCertificate, by issuer: DERCertificate) -> Bool {
        issuer.isCA && table.entries[certificate.der]?.issuer == issuer.key
    }

    func rejection(of chain: [DERCertificate], roots: [DERCertificate], hasNewNames: Bool) -> ChainRejection? {
        CertificatePath(chain, roots: roots) == nil ? ChainRejection("its issuer is unknown") : nil
    }

    func dateProblem(of chain: [DERCertificate], roots: [DERCertificate], now: Int) -> String? {
        let root = CertificatePath(chain, roots: roots).map { [$0.root] } ?? []
        return (chain + root).allSatisfy { $0.isValid(at: now) } ? nil : "a certificate has expired or is not valid yet"
    }

    private func entry(_ role: CertificateTable.Role, for key: [UInt8], by issuer: [UInt8], now: Int, end: Int) throws
        -> CertificateTable.Entry
    {
        guard let key = PublicKeyID(bytes: key), let issuer = PublicKeyID(bytes: issuer) else { throw CAError("the key is invalid") }
        return CertificateTable.Entry(role: role, key: key, issuer: issuer, start: now - clockTolerance, end: end)
    }

    private func certificate(_ entry: CertificateTable.Entry, serial: [UInt8]) -> DERCertificate {
        let generation = if case .root(let generation) = entry.role { generation } else { 0 }
        return DERCertificate(
            der: serial, pem: serial + [Self.separator], publicKey: entry.key.bytes, key: entry.key, start: entry.start, end: entry.end,
            isCA: entry.role != .member, isSigner: entry.role == .signer, generation: generation, names: entry.names, crypto: self)
    }
}
