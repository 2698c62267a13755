import PatinaCore

/// Validates the Host header on loopback listeners, to prevent DNS rebinding.
///
/// A foreign web page can point its own domain at 127.0.0.1 after it has loaded. The browser then treats the server as same-origin, and the
/// page can read and write everything. Only the requested host (`host` or `:authority`) reveals this, and a page cannot change it.
public struct ServerNames: Sendable {
    /// In lower case, without a trailing dot.
    private let names: Set<String>
    private let hasAll: Bool
    /// The names in the certificate are also accepted.
    private let identity: ServerIdentity?
    /// The configuration key that allows more names, for the error message.
    private let setting: String

    /// - Parameters:
    ///   - own: this machine's names. IP addresses, `localhost` and names without a dot are always accepted.
    ///   - allowed: additional names; `*` accepts all. Ports are ignored.
    ///   - setting: the configuration key for `allowed`.
    public init(own: [String], allowed: [String], setting: String, identity: ServerIdentity? = nil) {
        names = Set((own + allowed).map { Self.folded(Self.withoutPort($0)) })
        hasAll = allowed.contains("*")
        self.identity = identity
        self.setting = setting
    }

    /// The response to a request for an unknown host. Nil if the host is accepted or absent; browsers always send one.
    func refusal(of head: RequestHead) -> Response? {
        guard !hasAll, let part = head.layout.host, !part.range.isEmpty else { return nil }
        guard !head.bytes[part.range].withUnsafeBytes(Self.isPlain) else { return nil }
        let given = head.text(part)
        let name = Self.folded(Self.withoutPort(given))
        guard !Self.isLocal(name), !names.contains(name), identity?.names(name) != true else { return nil }
        let text = """
            this agent does not answer to the host name '\(given.prefix(255))'. If a proxy in front of the agent has that name, add it \
            to \(setting), or make the proxy send 'Host: localhost'. To prevent DNS rebinding, an agent on loopback without a token \
            accepts only IP addresses, names without a dot and its own host name.

            """
        return Response(status: 421, contentType: "text/plain; charset=utf-8", body: Array(text.utf8)).withErrorCode()
    }

    /// The common case: an IPv4 address or a name without a dot, with an optional port.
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

    /// Whether the name is one that no third party can control through DNS.
    private static func isLocal(_ name: String) -> Bool {
        // Public names always have a dot (RFC 7085). Proxies often use dotless names for their upstreams.
        if !name.contains(".") || name.hasSuffix(".localhost") { return true }
        // An IPv6 address. Some clients omit the brackets.
        if name.hasPrefix("[") || name.contains(":") { return true }
        // Browsers treat a name as an address if its last label is a number in any notation (URL Standard, "ends in a number").
        guard let last = name.split(separator: ".").last else { return false }
        return last.utf8.allSatisfy { 0x30...0x39 ~= $0 }
            || (last.hasPrefix("0x") && last.dropFirst(2).utf8.allSatisfy { Octets.hexadecimal($0) != nil })
    }
}

/// Wraps a handler and rejects requests for unknown hosts.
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
