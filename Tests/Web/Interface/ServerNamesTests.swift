// Goal: a foreign page cannot reach a loopback server under its own name, and a legitimate client can under any of the server's names.

import PatinaIO
import PatinaProtocol
import Testing

@testable import PatinaWeb

@Suite("names of servers") struct ServerNamesTests {
    private static let names = ServerNames(own: ["Host-1.Example.com"], allowed: ["db.example.com:8443"], setting: "api.allowed_hosts")
    private static let handler = NamedHandler(names: names, handler: ScriptedHandler())

    static let right = [
        "127.0.0.1:8080", "127.0.0.1", "10.9.8.7:1", "127.0.0.1.", "127.1:80", "0x7f.0.0.1", "[::1]:8080", "[::ffff:127.0.0.1]", "::1",
        "localhost", "LocalHost:8080", "localhost.", "patina.localhost:80", "upstream", "host-1.example.com", "HOST-1.example.COM.:8080",
        "db.example.com", "DB.example.com:1", "",
    ]
    static let wrong = [
        "rebind.example", "rebind.example:8080", "Rebind.Example.", "localhost.rebind.example", "127.0.0.1.rebind.example",
        "host-1.example.org",
        "x.db.example.com", "1.2.3.4.example:80", "0xzz.0xzz", "127.0.0.1.nip.io:8080",
    ]

    private static func status(_ request: String) -> String {
        let client = MemoryClient(handler)
        client.send(request)
        return String(client.takeText().dropFirst("HTTP/1.1 ".count).prefix(3))
    }

    @Test("names of servers: those that are right, over HTTP/1.1 and HTTP/2", arguments: right)
    func taken(host: String) {
        #expect(Self.status("GET / HTTP/1.1\r\nhost: \(host)\r\n\r\n") == "200")
        guard !host.isEmpty else { return }
        #expect(HTTP2Client(MemoryClient(Self.handler)).answer("GET", "/", authority: host)?.status == "200")
    }

    @Test("names of servers: foreign ones, wherever a request has them", arguments: wrong)
    func refused(host: String) {
        #expect(Self.status("GET / HTTP/1.1\r\nhost: \(host)\r\n\r\n") == "421")
        #expect(Self.status("POST /v1 HTTP/1.0\r\nhost: \(host)\r\ncontent-length: 0\r\n\r\n") == "421")
        // An absolute target counts more than the field.
        #expect(Self.status("GET http://\(host)/ HTTP/1.1\r\nhost: localhost\r\n\r\n") == "421")
        let answer = HTTP2Client(MemoryClient(Self.handler)).answer("GET", "/", authority: host)
        #expect(answer?.status == "421" && answer?.text.contains("api.allowed_hosts") == true)
        #expect(HTTP2Client(MemoryClient(Self.handler)).answer("GET", "/", [("host", "localhost")], authority: host)?.status == "421")
    }

    @Test("names of servers: a client of HTTP/1.0 names none, and a star allows all")
    func none() {
        #expect(Self.status("GET / HTTP/1.0\r\n\r\n") == "200")
        let open = MemoryClient(NamedHandler(names: ServerNames(own: [], allowed: ["*"], setting: ""), handler: ScriptedHandler()))
        open.send("GET / HTTP/1.1\r\nhost: rebind.example\r\n\r\n")
        #expect(open.takeText().hasPrefix("HTTP/1.1 200"))
    }

    @Test(
        "names of servers: looked at on loopback, also where a server listens everywhere, and never at a Unix socket",
        arguments: ["127.0.0.1:0", "0.0.0.0:0", "[::]:0"])
    func reach(address: String) async throws {
        let loop = try EventLoop.start(named: "web-test")
        let server = WebServer(handler: ScriptedHandler(), names: Self.names, loop: loop, logger: .silent)
        let beside = WebServer(beside: server, identity: nil)
        let port = try server.start(on: try #require(Address(address))).port
        let folder = try Files.makeTemporaryDirectory(prefix: "patina-web-")
        beside.serve(try Sockets.listen(onUnix: "\(folder)/s"), at: "s")
        var request = ClientRequest("GET", "/")
        request.host = "rebind.example"
        let client = AsyncHTTPClient()
        #expect(try await client.send(request, to: Address(ipv4: 0x7F00_0001, port: port)).head.status == 421)
        #expect(try await client.send(request, to: .unix(path: "\(folder)/s")).head.status == 200)
        await server.shutdown(grace: .zero)
        await beside.shutdown(grace: .zero)
        await loop.stop()
        try Files.remove(folder)
    }

    @Test(
        "pages: whose a request is",
        arguments: [
            ("", nil), ("sec-fetch-site: same-origin\r\norigin: https://public.example", nil), ("sec-fetch-site: none", nil),
            ("origin: http://127.0.0.1:8080", nil), ("sec-fetch-site: same-site\r\norigin: http://127.0.0.1:8080", nil),
            ("origin: http://127.0.0.1:3000", ForeignPage(origin: "http://127.0.0.1:3000", isCertain: false)),
            ("origin: http://127.0.0.1", ForeignPage(origin: "http://127.0.0.1", isCertain: false)),
            ("origin: null", ForeignPage(origin: "null", isCertain: false)),
            ("sec-fetch-site: cross-site", ForeignPage(origin: nil, isCertain: true)),
            ("sec-fetch-site: same-site", ForeignPage(origin: nil, isCertain: true)),
            ("Sec-Fetch-Site: Cross-Site\r\norigin: http://127.0.0.1:8080", ForeignPage(origin: "http://127.0.0.1:8080", isCertain: true)),
        ] as [(String, ForeignPage?)])
    func pages(fields: String, page: ForeignPage?) {
        let seen = Box<ForeignPage?>(nil)
        let client = MemoryClient(
            ScriptedHandler(refuse: { head in
                seen.set(head.foreignPage)
                return nil
            }))
        client.send("GET / HTTP/1.1\r\nhost: 127.0.0.1:8080\r\n\(fields)\(fields.isEmpty ? "" : "\r\n")\r\n")
        #expect(client.takeText().hasPrefix("HTTP/1.1 200"))
        #expect(seen.value == page)
    }
}
