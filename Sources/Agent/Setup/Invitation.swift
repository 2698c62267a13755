import Glibc
import PatinaIO
import PatinaProtocol
import PatinaTOML

/// All that one host needs to be a member, as a text that can be copied from one terminal into another. It has that host's private key,
/// and never the authority's.
package struct Invitation: Hashable {
    /// Where others reach the host.
    package let address: Address
    /// Where it looks for them.
    let bootstrap: [String]
    let member: Certificates.Issued
    /// The certificates of the authorities whose members it lets in, as PEM.
    let authorities: [UInt8]

    /// An invitation has two kilobytes; more than this is something else.
    static let byteLimit = 256 * 1_024
    private static let title = "Patina invitation"
    private static let format = "1"
    private static let lastLine = "End of the invitation"

    /// The host's certificate comes before those of the authorities.
    package var text: String {
        let lines = ["\(Self.title) \(Self.format)", "address \(address)"] + bootstrap.map { "bootstrap \($0)" }
        let blocks = String(decoding: member.key + member.certificate + authorities, as: UTF8.self)
        return lines.joined(separator: "\n") + "\n" + blocks + Self.lastLine
    }
}

extension Invitation {
    /// Invites the host at an address to the cluster of the agent that has this configuration.
    ///
    /// - Parameter authorityKey: a path; nil: `ca_key.pem` beside the authority's certificate.
    package init(for address: Address, by configuration: AgentConfiguration, authorityKey: String?) throws {
        let authority: String
        switch configuration.gossip.security {
        case .mutual(_, let file, _), .server(_, let file?): authority = file
        case .plaintext, .server(_, nil):
            throw SetupError("this host has no authority (gossip.tls.ca_file): `patina init cluster` begins a cluster that has one")
        }
        let key = authorityKey ?? "\(Files.parent(of: authority) ?? "")/\(Certificates.authorityKeyFile)"
        guard access(key, R_OK) == 0 else {
            throw SetupError(
                "cannot read the authority's key \(key): \(SystemError("access").reason). Invitations are made where `patina init "
                    + "cluster` ran, by the same user; --ca-key names the key if it was moved")
        }
        let signer = try Certificates.Signer(.init(certificate: authority, key: key))
        let own = configuration.gossip.external ?? configuration.gossip.bind
        let known = (own.isUnspecified ? [] : [own.description]) + configuration.gossip.bootstrap
        guard !known.isEmpty else {
            throw SetupError("the configuration does not say where others reach this host: set gossip.external_addr")
        }
        let text = String(decoding: try CertificateFiles.certificates(in: authority).joined(), as: UTF8.self)
        self.init(
            address: address, bootstrap: known.filter { $0 != address.description },
            member: try Certificates.makeMember(at: address, by: signer), authorities: pemBlocks("CERTIFICATE", in: text).flatMap { $0 })
    }

    /// Reads up to the last line of an invitation, so that whoever pastes one need not end the input.
    package init(reading descriptor: CInt) throws(SetupError) {
        var bytes: [UInt8] = []
        var piece = [UInt8](repeating: 0, count: 4_096)
        while !bytes.contains(Self.lastLine.utf8) {
            let count = read(descriptor, &piece, piece.count)
            if count == 0 { break }
            guard count > 0 || errno == EINTR else { throw SetupError("cannot read the invitation: \(SystemError("read").reason)") }
            bytes += piece.prefix(max(0, count))
            guard bytes.count <= Self.byteLimit else { throw SetupError("this is no invitation: it has more than \(Self.byteLimit) bytes") }
        }
        let text: String
        do throws(SavedText.Mistake) { text = try SavedText.decode(bytes) } catch { throw SetupError("this is no invitation: \(error)") }
        try self.init(text: text)
    }

    /// Takes only what the cluster will take. What stands before and behind the invitation is passed over.
    init(text: String, now: time_t = time(nil)) throws(SetupError) {
        let all = text.split(whereSeparator: \.isNewline).map { $0.split(whereSeparator: \.isWhitespace).joined(separator: " ") }
        func damaged(_ what: String) -> SetupError { SetupError("the invitation is damaged: \(what); copy all of it once more") }
        func isTitle(_ line: String) -> Bool { line.hasPrefix(Self.title + " ") && Int(line.dropFirst(Self.title.count + 1)) != nil }
        guard let first = all.firstIndex(where: isTitle) else {
            if all.contains(where: { $0.hasPrefix("\(Self.title) \(Self.format) ") }) { throw damaged("its lines have been joined") }
            throw SetupError(
                "there is no invitation on standard input: it begins with the line \"\(Self.title) \(Self.format)\", and `patina init "
                    + "invite` prints it at the first host")
        }
        guard all[first] == "\(Self.title) \(Self.format)" else {
            throw SetupError("the invitation is of a later version of Patina: install that here as well")
        }
        guard let last = all[first...].firstIndex(of: Self.lastLine) else { throw damaged("its last line is missing") }
        let lines = all[first..<last]
        func values(_ name: String) -> [String] { lines.filter { $0.hasPrefix(name + " ") }.map { String($0.dropFirst(name.count + 1)) } }

        guard let address = values("address").first.flatMap({ Address($0) }), address.port != 0 else { throw damaged("it has no address") }
        let body = lines.joined(separator: "\n")
        let blocks = pemBlocks("CERTIFICATE", in: body)
        let certificates = blocks.compactMap { try? X509Certificate(pem: $0) }
        guard certificates.count == blocks.count, blocks.count >= 2 else { throw damaged("a certificate cannot be read") }
        guard let key = pemBlocks("PRIVATE KEY", in: body).first, let parsed = try? X509Key(pem: key), parsed.isSound,
            parsed.belongs(to: certificates[0])
        else { throw damaged("its key is not that of its certificate") }
        guard certificates[0].isSigned(byOneOf: Array(certificates.dropFirst())) else {
            throw damaged("its authority has not signed its certificate")
        }
        guard certificates[0].names(address.host) else { throw damaged("its certificate is not for \(address.host)") }
        guard certificates[0].expiration > now else {
            throw SetupError("the certificate of the invitation has ended, by this host's clock: make another invitation")
        }
        self.init(
            address: address, bootstrap: values("bootstrap"), member: .init(certificate: blocks[0], key: key),
            authorities: blocks.dropFirst().flatMap { $0 })
    }
}
