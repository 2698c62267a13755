import PatinaJSON
import PatinaProtocol

/// The secret that lets a new host join, as one word that can be pasted or put into cloud-init data (`Sources/Trust/ca-protocol.md`).
///
/// The secret never leaves the hosts that are given the token. It is the seed of a signing key, and the cluster stores the public key.
package struct JoinToken: Hashable, Sendable {
    package struct Options: OptionSet, Hashable, Sendable {
        package let rawValue: UInt8

        package init(rawValue: UInt8) { self.rawValue = rawValue }

        package static let singleUse = Options(rawValue: 1)
        /// Hosts that join with the token get `gossip.ephemeral = true`.
        package static let ephemeral = Options(rawValue: 2)
    }

    package enum ParseError: Error, Hashable {
        case absent, incomplete, damaged, newer
    }

    package let options: Options
    /// Seconds since 1970. Only for messages: the cluster's record decides.
    let expires: UInt64
    /// The root CAs of the cluster when the token was created. A host trusts only these and their successors.
    package let pins: [PublicKeyID]
    let secret: [UInt8]
    /// The members to contact, signers first.
    package let servers: [HostAndPort]

    package static let variable = "PATINA_JOIN_TOKEN"
    static let secretBytes = 32
    static let serverLimit = 8
    static let pinLimit = 4
    private static let title = "PATINA-JOIN-"
    private static let format = "1-"
    private static let checksumBytes = 4

    /// The title and the format, then unpadded URL-safe Base64 of the length, the fields and a checksum.
    package func text(using crypto: any Cryptography) -> String {
        var fields = ByteWriter()
        fields.write(options.rawValue)
        fields.writeVarint(expires)
        fields.writeVarint(UInt64(pins.count))
        fields.write(contentsOf: pins.flatMap(\.bytes) + secret)
        fields.writeVarint(UInt64(servers.count))
        for server in servers { fields.writeString(server.description) }
        let count = 2 + fields.count + Self.checksumBytes
        let bytes = [UInt8(count >> 8), UInt8(count & 255)] + fields.bytes
        let encoded = Base64.text(bytes + crypto.sha256(bytes).prefix(Self.checksumBytes))
        return Self.title + Self.format + encoded.replacing("+", with: "-").replacing("/", with: "_").replacing("=", with: "")
    }

    /// Signs the request to join.
    func signingKey(using crypto: any Cryptography) throws -> [UInt8] { try crypto.key(fromSeed: derived("sign", crypto)) }

    func publicKey(using crypto: any Cryptography) throws -> [UInt8] { try crypto.publicKey(of: signingKey(using: crypto)) }

    /// Members show with this key that they have the token's record. It allows neither joining nor posing as a signer.
    func responseKey(using crypto: any Cryptography) -> [UInt8] { derived("respond", crypto) }

    private func derived(_ purpose: String, _ crypto: any Cryptography) -> [UInt8] {
        crypto.hmac(Array("patina join \(purpose)".utf8) + pins.flatMap(\.bytes), key: secret)
    }

    /// The name of a token in lists and requests. It is not secret.
    static func id(ofPublicKey key: [UInt8], using crypto: any Cryptography) -> String { hexadecimalString(crypto.sha256(key).prefix(8)) }

    package func id(using crypto: any Cryptography) throws -> String { Self.id(ofPublicKey: try publicKey(using: crypto), using: crypto) }
}

extension JoinToken {
    /// Finds a token in pasted text. White space inside it and any text around it are ignored.
    package init(parsing text: String, using crypto: any Cryptography) throws(ParseError) {
        let compact = Array(String(String.UnicodeScalarView(text.unicodeScalars.filter { !$0.properties.isWhitespace })).utf8)
        guard let title = compact.firstRange(of: Array(Self.title.utf8)) else { throw .absent }
        let rest = compact[title.upperBound...]
        guard rest.count >= Self.format.utf8.count + 4 else { throw .incomplete }
        guard rest.starts(with: Self.format.utf8) else {
            throw (UInt8(ascii: "1")...UInt8(ascii: "9")).contains(rest[rest.startIndex]) ? .newer : .damaged
        }
        let letters = rest.dropFirst(Self.format.utf8.count)
        guard let head = Self.decoded(letters.prefix(4)), head.count == 3 else { throw .damaged }
        let count = Int(head[0]) << 8 | Int(head[1])
        let length = (count * 4 + 2) / 3
        guard letters.count >= length else { throw .incomplete }
        guard let bytes = Self.decoded(letters.prefix(length)), bytes.count > 2 + Self.checksumBytes else { throw .damaged }
        let content = bytes.dropLast(Self.checksumBytes)
        guard crypto.sha256(Array(content)).starts(with: bytes.suffix(Self.checksumBytes)) else { throw .damaged }
        var reader = ByteReader(content.dropFirst(2))
        do throws(MalformedInput) {
            let (options, expires) = (Options(rawValue: try reader.readByte()), try reader.readVarint())
            var pins: [PublicKeyID] = []
            for _ in 0..<(try reader.readCount(limit: Self.pinLimit, of: "CAs")) { pins.append(try reader.readKeyID()) }
            let secret = Array(try reader.read(count: Self.secretBytes))
            let servers = try reader.readHosts(limit: Self.serverLimit)
            self.init(options: options, expires: expires, pins: pins, secret: secret, servers: servers)
        } catch {
            throw .damaged
        }
    }

    /// Like `init(parsing:using:)`, with an error for the user. The error never quotes the text.
    package init(text: String, using crypto: any Cryptography) throws(SetupError) {
        do throws(ParseError) { try self.init(parsing: text, using: crypto) } catch {
            let reason =
                switch error {
                case .absent: "this is not a join token: one starts with \(Self.title), and `patina join-token create` prints it"
                case .incomplete: "the join token is incomplete: copy all of it again"
                case .damaged: "the join token is damaged: copy all of it again"
                case .newer: "the join token is from a newer version of Patina: upgrade this host"
                }
            throw SetupError(reason, code: .joinTokenMalformed)
        }
    }

    private static func decoded(_ letters: ArraySlice<UInt8>) -> [UInt8]? {
        let standard = letters.map { $0 == UInt8(ascii: "-") ? UInt8(ascii: "+") : $0 == UInt8(ascii: "_") ? UInt8(ascii: "/") : $0 }
        return Base64.decoded(standard + [UInt8](repeating: UInt8(ascii: "="), count: (4 - standard.count % 4) % 4))
    }
}

extension ByteReader {
    /// Reads a count and that many addresses or host names, each with a port.
    mutating func readHosts(limit: Int) throws(MalformedInput) -> [HostAndPort] {
        var hosts: [HostAndPort] = []
        for _ in 0..<(try readCount(limit: limit, of: "hosts")) {
            guard let host = HostAndPort(try readString()) else { throw MalformedInput("a host is neither an address nor a DNS name") }
            hosts.append(host)
        }
        return hosts
    }
}

/// Why a host could not join. `patina init join --json` prints the code.
extension ErrorCode {
    package static let joinTokenMalformed = ErrorCode(rawValue: "join_token_malformed")
    package static let joinTokenExpired = ErrorCode(rawValue: "join_token_expired")
    package static let joinTokenUsed = ErrorCode(rawValue: "join_token_used")
    package static let joinTokenRevoked = ErrorCode(rawValue: "join_token_revoked")
    /// The members at the token's addresses have another CA.
    package static let joinTokenForeign = ErrorCode(rawValue: "join_token_foreign")
    /// The members have the token's CA, but no record of the token.
    package static let joinTokenUnknown = ErrorCode(rawValue: "join_token_unknown")
    /// The host's key is revoked.
    package static let hostRemoved = ErrorCode(rawValue: "host_removed")
}
