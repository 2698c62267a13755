import PatinaCore

/// The names under which a server is called that listens on loopback, where no name leads but those that somebody made up for it.
///
/// A page of a stranger reaches such a server by a name of its own that leads to 127.0.0.1 once the page is loaded: to the browser both are
/// one site then, and the page may send and read everything. Only the name tells (`host`, `:authority`): no page can change that.
public struct ServerNames: Sendable {
    /// In lower case, without a dot at the end.
    private let names: Set<String>
    private let hasAll: Bool
    /// What the certificate names is right, too.
    private let identity: ServerIdentity?
    /// How a name is allowed, for whoever is refused.
    private let setting: String

    /// - Parameters:
    ///   - own: of this host. IP addresses, `localhost` and all names without a dot are right without being named.
    ///   - allowed: others; `*`: all. Ports do not matter.
    ///   - setting: the key that allows names, for the refusal.
    public init(own: [String], allowed: [String], setting: String, identity: ServerIdentity? = nil) {
        names = Set((own + allowed).map { Self.folded(Self.withoutPort($0)) })
        hasAll = allowed.contains("*")
        self.identity = identity
        self.setting = setting
    }

    /// The answer to a request that names another server; nil where the name is right, or there is none, which no browser does.
    func refusal(of head: RequestHead) -> Response? {
        guard !hasAll, let part = head.layout.host, !part.range.isEmpty else { return nil }
        guard !head.bytes[part.range].withUnsafeBytes(Self.isPlain) else { return nil }
        let given = head.text(part)
        let name = Self.folded(Self.withoutPort(given))
        guard !Self.isLocal(name), !names.contains(name), identity?.names(name) != true else { return nil }
        let text = """
            this agent is not called '\(given.prefix(255))'. If that is the name of a proxy before it, add it to \(setting), or have the \
            proxy send 'Host: localhost'. Without a token, an agent on loopback answers to IP addresses, names without a dot and its \
            host's name alone, because pages of strangers reach it under names of theirs.

            """
        return Response(status: 421, contentType: "text/plain; charset=utf-8", body: Array(text.utf8)).withErrorCode()
    }

    /// What nearly everybody sends: an IPv4 address, or a name without a dot, with a port or without.
    private static func isPlain(_ host: UnsafeRawBufferPointer) -> Bool {
        guard host.contains(UInt8(ascii: ".")) else { return true }
        return host.allSatisfy { $0 &- 0x30 < 10 || $0 == UInt8(ascii: ".") || $0 == UInt8(ascii: ":") }
    }

    static func withoutPort(_ host: String) -> Substring {
        guard let colon = host.utf8.lastIndex(of: UInt8(ascii: ":")),
            host[host.index(after: colon)...].utf8.allSatisfy({ 0x30...0x39 ~= $0 })
        else { return host[...] }
        return host[..<colon]
    }

    static func folded(_ name: Substring) -> String { String(name.hasSuffix(".") ? name.dropLast() : name).lowercased() }

    /// What leads to no stranger's host, whatever name servers say.
    private static func isLocal(_ name: String) -> Bool {
        // Nobody has a public name without a dot (RFC 7085); proxies call servers by such names of their own.
        if !name.contains(".") || name.hasSuffix(".localhost") { return true }
        // IPv6, in brackets or, from clients that forget them, without.
        if name.hasPrefix("[") || name.contains(":") { return true }
        // Browsers take a name for an address when its last part is a number, in any notation (URL Standard, "ends in a number").
        guard let last = name.split(separator: ".").last else { return false }
        return last.utf8.allSatisfy { 0x30...0x39 ~= $0 }
            || (last.hasPrefix("0x") && last.dropFirst(2).utf8.allSatisfy { Octets.hexadecimal($0) != nil })
    }
}

/// Answers for another handler, but not to requests that name another server.
struct NamedHandler: WebHandler {
    let names: ServerNames
    let handler: any WebHandler

    func accept(_ head: RequestHead) -> Acceptance {
        if let refusal = names.refusal(of: head) { return .refuse(refusal) }
        return handler.accept(head)
    }

    func tooLarge(_ head: RequestHead, limit: Int) -> Response { handler.tooLarge(head, limit: limit) }
    func answer(_ request: Request, _ exchange: Exchange) { handler.answer(request, exchange) }
}
