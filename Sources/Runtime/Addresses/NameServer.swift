import Glibc
import PatinaIO
import PatinaProtocol

/// A stub resolver for the DNS server that a bootstrap entry names. It queries only that server, without the hosts file, search domains or
/// a cache.
struct NameServer {
    /// `reason` completes a sentence that starts with "the DNS server".
    struct Failure: Error, Equatable { let reason: String }

    static let usualPort: UInt16 = 53
    /// How many times a query is sent over UDP.
    private static let attempts = 2
    /// The maximum size of a response, given by the length prefix over TCP.
    private static let answerBytes = 65_535

    let address: Address
    /// The timeout of one UDP attempt, and of the whole exchange over TCP.
    var timeout = Duration.seconds(2)

    /// Returns at least one address of a host. They are sorted, because servers rotate their records. Blocks.
    func addresses(of host: String, port: UInt16, withIPv6: Bool) throws(Failure) -> [Address] {
        guard let name = AddressQuery.labels(of: host) else { throw Failure(reason: "cannot be queried for an invalid name") }
        var found: [Address] = []
        var failure: Failure?
        // Some servers fail or do not respond if a name has no address of one family.
        for kind in withIPv6 ? [AddressQuery.Kind.ipv4, .ipv6] : [.ipv4] {
            do throws(Failure) { found += try addresses(of: name, kind).sorted() } catch { failure = failure ?? error }
        }
        guard !found.isEmpty else { throw failure ?? Failure(reason: "returned no \(withIPv6 ? "" : "IPv4 ")address for the name") }
        return found.map { Address(high: $0.high, low: $0.low, port: port) }
    }

    private func addresses(of name: AddressQuery.Name, _ kind: AddressQuery.Kind) throws(Failure) -> [Address] {
        var name = name
        for _ in 0..<AddressQuery.aliasLimit {
            let answer = try ask(AddressQuery(name: name, kind: kind))
            switch answer.code {
            case 0: break
            case 3: throw Failure(reason: "reports that the name does not exist")
            case 5: throw Failure(reason: "refused the query")
            case let code: throw Failure(reason: "failed (RCODE \(code))")
            }
            // A server may return only a CNAME, which needs another query.
            guard answer.addresses.isEmpty, let alias = answer.alias else {
                return Array(answer.addresses.prefix(BootstrapResolver.addressLimit))
            }
            name = alias
        }
        throw Failure(reason: "returned a CNAME chain that is too long")
    }

    private func ask(_ question: AddressQuery) throws(Failure) -> AddressQuery.Answer {
        do throws(SystemError) {
            let answer = try askByDatagram(question)
            return answer.isTruncated ? try askByStream(question) : answer
        } catch {
            throw Failure(reason: "did not respond: \(error.reason)")
        }
    }

    private func askByDatagram(_ question: AddressQuery) throws(SystemError) -> AddressQuery.Answer {
        let socket = try Sockets.connectDatagrams(to: address)
        defer { close(socket) }
        for _ in 0..<Self.attempts {
            try send(question.bytes, to: socket)
            let deadline = Instant.now + timeout
            // Ignore datagrams that do not match the query: they may be forged, and the real response may follow.
            while let bytes = try receive(from: socket, until: deadline) {
                if let answer = question.answer(in: bytes) { return answer }
            }
        }
        throw SystemError("recv", code: ETIMEDOUT)
    }

    private func askByStream(_ question: AddressQuery) throws(SystemError) -> AddressQuery.Answer {
        let deadline = Instant.now + timeout
        let socket = try Sockets.connect(to: address, timeout: timeout)
        defer { close(socket) }
        let asked = question.bytes
        try send([UInt8(asked.count >> 8), UInt8(asked.count & 0xFF)] + asked, to: socket)
        var bytes: [UInt8] = []
        while bytes.count < 2 || bytes.count < 2 + (Int(bytes[0]) << 8 | Int(bytes[1])) {
            guard let more = try receive(from: socket, until: deadline) else { throw SystemError("recv", code: ETIMEDOUT) }
            guard !more.isEmpty else { throw SystemError("recv", code: ECONNRESET) }
            bytes += more
        }
        guard let answer = question.answer(in: Array(bytes.dropFirst(2))) else { throw SystemError("recv", code: EBADMSG) }
        return answer
    }

    /// A query always fits the socket's send buffer.
    private func send(_ bytes: [UInt8], to socket: CInt) throws(SystemError) {
        guard Glibc.send(socket, bytes, bytes.count, CInt(MSG_NOSIGNAL)) == bytes.count else { throw SystemError("send") }
    }

    /// Returns nil at the deadline.
    private func receive(from socket: CInt, until deadline: Instant) throws(SystemError) -> [UInt8]? {
        var buffer = [UInt8](repeating: 0, count: Self.answerBytes)
        while case let left = deadline - Instant.now, left > .zero {
            var wanted = pollfd(fd: socket, events: Int16(POLLIN), revents: 0)
            guard poll(&wanted, 1, CInt(clamping: left.milliseconds + 1)) > 0 else { continue }
            let count = recv(socket, &buffer, Self.answerBytes, CInt(MSG_DONTWAIT))
            if count >= 0 { return Array(buffer[..<count]) }
            guard errno == EINTR || errno == EAGAIN else { throw SystemError("recv") }
        }
        return nil
    }
}
