import PatinaProtocol

/// What a host has accepted about its cluster's CA: the signers, and the roots that rotations have added to or retired from its CA file.
///
/// The host stores this, so a member that deletes or replays records can undo nothing.
package struct ClusterCA: Hashable, Sendable {
    enum Limits {
        /// Roots of unfinished rotations, and the current one.
        static let roots = 16
        /// Including revoked ones.
        static let storedRoots = 2 * roots
        static let retiredRoots = 1_024
        /// Including revoked ones, which a rotation drops.
        static let signers = 256
        /// The records that are examined.
        static let records = 512
    }

    package struct LearnedRoot: Hashable, Sendable {
        let certificate: DERCertificate
        /// The root that vouched for it, directly or through a signer.
        let sponsor: PublicKeyID
        /// Where the rotation was started.
        let host: String
        /// The signers on whose word it is trusted. It has none if the root key vouched for it, or once its rotation is complete.
        var signers: [PublicKeyID] = []
    }

    /// A signer that can issue certificates.
    package struct Signer: Hashable, Sendable {
        package let grant: SignerGrant
        package let root: DERCertificate

        var end: Int { min(grant.certificate.end, root.end) }

        /// A CA that was made while a clock was ahead is not valid yet.
        func isValid(at now: Int) -> Bool { grant.certificate.isValid(at: now) && root.isValid(at: now) }
    }

    private static let version: UInt8 = 1

    /// The certificates of the CA file. They are not stored.
    package let configured: [DERCertificate]
    package private(set) var learned: [LearnedRoot] = []
    package private(set) var retired: [PublicKeyID] = []
    /// The root of the latest complete rotation.
    package private(set) var completed: PublicKeyID?
    package private(set) var grants: [CAStatement] = []

    package init(configured: [DERCertificate]) { self.configured = configured }

    /// The state of a new cluster's first host, which is a signer, and its key as such. Its agent tells the other members.
    package static func founding(
        root: CAKey, hostKey: PublicKeyID, host: String, address: Address, lifetime: CertificateLifetime, now: Int
    ) throws -> (ca: ClusterCA, signerKey: [UInt8]) {
        let key = try root.crypto.makeKey()
        let grant = SignerGrant(
            certificate: try root.issueIntermediate(for: key.publicKey, now: now), host: host, address: address, hostKey: hostKey,
            lifetime: lifetime, sequence: 0)
        var ca = ClusterCA(configured: [root.certificate])
        ca.learn([try CAStatement(.signer(grant), by: root)], RevocationList(), now: now)
        return (ca, key.pem)
    }

    // MARK: Roots

    /// The roots that are trusted now.
    package var roots: [DERCertificate] {
        let kept = configured.filter { !retired.contains($0.key) }
        return kept + learned.map(\.certificate).filter { root in !kept.contains { $0.key == root.key } }
    }

    func root(_ key: PublicKeyID) -> DERCertificate? { roots.filter { $0.key == key }.max { $0.end < $1.end } }

    /// The root of the latest rotation, whether or not it is complete.
    var leadingRoot: DERCertificate? { roots.filter { $0.generation > 0 }.max { $0.rank < $1.rank } }

    /// The rotation that is under way.
    package var rotation: LearnedRoot? {
        let leading = leadingRoot?.key
        return leading == completed ? nil : learned.first { $0.certificate.key == leading }
    }

    /// Whether signers renew the certificates of this root, and a rotation replaces it. Any other CA in the CA file is left alone.
    package func manages(_ root: DERCertificate) -> Bool {
        root.generation > 0 || learned.contains { $0.sponsor == root.key } || grants.contains { $0.root == root.key }
    }

    /// Whether signers renew this certificate. One from another intermediate CA of the same root is not theirs.
    func renews(_ path: CertificatePath, retired: [DERCertificate] = []) -> Bool {
        (manages(path.root) || retired.contains(path.root)) && path.intermediates.count <= 1 && path.intermediates.allSatisfy(\.isSigner)
    }

    // MARK: Signers

    private var latestGrant: SignerGrant? {
        grants.compactMap(\.grant).max { ($0.sequence, $0.certificate.key) < ($1.sequence, $1.certificate.key) }
    }

    var lifetime: CertificateLifetime { latestGrant?.lifetime ?? .usual }
    var nextSequence: UInt32 { latestGrant.map { $0.sequence == .max ? .max : $0.sequence + 1 } ?? 0 }

    /// The signers that are neither revoked nor expired, those of the latest root first.
    package func signers(_ revocations: RevocationList, now: Int) -> [Signer] {
        let all = grants.compactMap { statement -> Signer? in
            guard let grant = statement.grant, let root = root(statement.root),
                ![grant.certificate.key, root.key].contains(where: revocations.contains)
            else { return nil }
            return Signer(grant: grant, root: root)
        }
        return all.filter { now < $0.end }.sorted { $0.root.rank > $1.root.rank }
    }

    /// The roots of the unfinished rotations that these signers have started. They are revoked together with the signers.
    func roots(vouchedForBy signers: [PublicKeyID]) -> [PublicKeyID] {
        learned.filter { $0.signers.contains(where: signers.contains) }.map(\.certificate.key)
    }

    /// The signers on whose word a statement changes the roots.
    func vouchers(of statement: CAStatement) -> [PublicKeyID] {
        guard statement.grant == nil else { return [] }
        let author = statement.author
        guard author.isSigner else { return learned.first { $0.certificate.key == author.key }?.signers ?? [] }
        return (learned.first { !$0.signers.isEmpty && author.isSigned(by: $0.certificate) }?.signers ?? []) + [author.key]
    }

    // MARK: Learning

    /// Accepts the statements that a trusted key has signed, in whatever order they come.
    ///
    /// A statement with vouchers must also be `confirmed` by another member, because this host may not have heard yet that one of them is
    /// revoked. Returns the statements that lack only that.
    @discardableResult
    mutating func learn(
        _ statements: [CAStatement], _ revocations: RevocationList, now: Int, confirmed: Set<CAStatement> = []
    ) -> [CAStatement] {
        // The host that revoked the signer did not know these roots, so no rotation has got far enough for a member to depend on them.
        let orphans = learned.filter { $0.signers.contains(where: revocations.contains) && !revocations.contains($0.certificate.key) }
        retire(Set(orphans.map(\.certificate.key)))
        var rest = statements
        while true {
            let count = rest.count
            rest = rest.filter { statement in
                guard confirmed.contains(statement) || vouchers(of: statement).isEmpty else { return true }
                return !accept(statement, revocations, now: now)
            }
            if rest.count == count { break }
        }
        return rest.filter { statement in
            var trial = self
            return !vouchers(of: statement).isEmpty && trial.accept(statement, revocations, now: now) && trial != self
        }
    }

    /// Accepts the roots and signers that this host has missed. It retires no root, because its certificates still depend on the old one.
    mutating func follow(_ statements: [CAStatement], _ revocations: RevocationList, now: Int) {
        let additions = statements.filter { if case .newRoot = $0.content { true } else { $0.grant != nil } }
        learn(additions, revocations, now: now, confirmed: Set(additions))
    }

    /// Returns true if the statement is in effect afterwards, or has been overtaken by a later one.
    mutating func accept(_ statement: CAStatement, _ revocations: RevocationList, now: Int) -> Bool {
        let (author, signers) = (statement.author, vouchers(of: statement))
        guard !signers.contains(where: revocations.contains) else { return false }
        let signingRoot = roots.first { $0.isCA && $0.publicKey == author.publicKey && !revocations.contains($0.key) }
        switch statement.content {
        case .signer(let grant):
            guard let signingRoot else { return false }
            let place = grants.firstIndex { $0.grant?.certificate.key == grant.certificate.key }
            if let known = place.flatMap({ grants[$0].grant }), known.sequence >= grant.sequence { return true }
            guard grant.certificate.isSigner, statement.isAuthentic, grant.certificate.isSigned(by: signingRoot) else { return false }
            guard place != nil || grants.count < Limits.signers else { return false }
            if let place { grants[place] = statement } else { grants.append(statement) }
        case .newRoot(let root, let host):
            if learned.contains(where: { $0.certificate.key == root.key }) { return true }
            let isSigner = author.isSigner && author.isValid(at: now)
            guard let sponsor = signingRoot ?? (isSigner ? roots.first(where: author.isSigned(by:)) : nil),
                !revocations.contains(sponsor.key), hasRoom(for: root, revocations), statement.isAuthentic
            else { return false }
            learned.append(LearnedRoot(certificate: root, sponsor: sponsor.key, host: host, signers: signers))
        case .completion(let old):
            guard let signingRoot, signingRoot.generation > 0 else { return false }
            if completed == signingRoot.key { return true }
            guard statement.isAuthentic else { return false }
            complete(signingRoot, retiring: old)
        case .exemption: return signingRoot != nil
        }
        return true
    }

    /// A stolen key must not prevent the next rotation by using up the generations, or the places of roots.
    private func hasRoom(for new: DERCertificate, _ revocations: RevocationList) -> Bool {
        let (oldest, newest) = (completed.flatMap(root)?.generation ?? 0, leadingRoot?.generation ?? 0)
        return new.isCA && new.generation > oldest && new.generation <= newest + Limits.roots && !retired.contains(new.key)
            && learned.count { !revocations.contains($0.certificate.key) } < Limits.roots && learned.count < Limits.storedRoots - 1
    }

    private mutating func complete(_ root: DERCertificate, retiring old: [PublicKeyID]) {
        var dropped = Set(old + roots.filter { $0.generation > 0 && $0.rank < root.rank }.map(\.key))
        dropped.remove(root.key)
        // A stolen key may have vouched for a root. Hosts that retire the key first never accept that root, so the others drop it too.
        for other in learned where other.certificate.key != root.key && dropped.contains(other.sponsor) {
            dropped.insert(other.certificate.key)
        }
        retire(dropped)
        if let place = learned.firstIndex(where: { $0.certificate.key == root.key }) {
            learned[place].signers = []
        } else {
            learned.append(LearnedRoot(certificate: root, sponsor: root.key, host: ""))
        }
        completed = root.key
    }

    private mutating func retire(_ dropped: Set<PublicKeyID>) {
        retired = (retired + dropped.subtracting(retired).sorted()).suffix(Limits.retiredRoots)
        learned.removeAll { dropped.contains($0.certificate.key) }
        grants.removeAll { dropped.contains($0.root) }
    }

    // MARK: Storing

    package var bytes: [UInt8] {
        var writer = ByteWriter()
        writer.write(Self.version)
        writer.writeVarint(UInt64(learned.count))
        for root in learned {
            writer.writeBytes(root.certificate.der)
            writer.write(contentsOf: root.sponsor.bytes)
            writer.writeString(root.host)
            writer.writeBytes(root.signers.flatMap(\.bytes))
        }
        writer.writeVarint(UInt64(retired.count))
        for key in retired { writer.write(contentsOf: key.bytes) }
        writer.writeBytes(completed?.bytes ?? [])
        writer.writeVarint(UInt64(grants.count))
        for grant in grants { writer.writeBytes(grant.bytes) }
        return writer.bytes
    }

    /// The stored rotations are ignored if the CA file has none of their roots, because the operator has then replaced the CA manually.
    package init(bytes: [UInt8], configured: [DERCertificate], using crypto: any Cryptography) throws(MalformedInput) {
        self.configured = configured
        var reader = ByteReader(bytes)
        guard try reader.readByte() == Self.version else { throw MalformedInput("it is from a newer version of Patina") }
        for _ in 0..<(try reader.readCount(limit: Limits.storedRoots, of: "roots")) {
            let (certificate, sponsor, host) = (try reader.readCertificate(using: crypto), try reader.readKeyID(), try reader.readString())
            let signers = PublicKeyID.list(try reader.readBytes())
            learned.append(LearnedRoot(certificate: certificate, sponsor: sponsor, host: host, signers: signers))
        }
        for _ in 0..<(try reader.readCount(limit: Limits.retiredRoots, of: "retired roots")) { retired.append(try reader.readKeyID()) }
        completed = PublicKeyID(bytes: try reader.readBytes())
        for _ in 0..<(try reader.readCount(limit: Limits.signers, of: "signers")) {
            grants.append(try CAStatement(bytes: Array(try reader.readBytes()), using: crypto))
        }
        let lineage = Set(retired + learned.flatMap { [$0.certificate.key, $0.sponsor] })
        if !configured.contains(where: { lineage.contains($0.key) }) { (learned, retired, completed) = ([], [], nil) }
        let trusted = roots.map(\.key)
        grants.removeAll { !trusted.contains($0.root) }
    }
}
