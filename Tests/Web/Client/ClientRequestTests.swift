// Goal: a client writes one request or none, whatever its parts contain; and connections close when they are no longer needed.

import Glibc
import PatinaIO
import PatinaProtocol
import Testing

@testable import PatinaWeb

@Suite("client requests") struct ClientRequestTests {
    static let lines = ["a\r\nb: c", "a\nb", "a\rb", "a\u{0}b", "a\u{7F}b"]

    private static func isRefused(_ change: (inout ClientRequest) -> Void) -> Bool {
        var request = ClientRequest("GET", "/", fields: [HeaderField("a", "b")])
        change(&request)
        do throws(HTTPClientError) { _ = try request.encoded(for: .unix(path: "/s")) } catch {
            if case .unsendable = error { return true }
        }
        return false
    }

    @Test("client requests: text that would be more than its part is not sent", arguments: lines)
    func parts(text: String) {
        #expect(Self.isRefused { $0.method = text })
        #expect(Self.isRefused { $0.target = "/" + text })
        #expect(Self.isRefused { $0.host = text })
        #expect(Self.isRefused { $0.fields = [HeaderField(text, "")] })
        #expect(Self.isRefused { $0.fields = [HeaderField("x", text)] })
    }

    @Test("client requests: words with blanks, no words, and headers of the client's own are not sent either")
    func others() {
        #expect(Self.isRefused { $0.method = "SET k v" })
        #expect(Self.isRefused { $0.method = "" })
        #expect(Self.isRefused { $0.target = "/a b" })
        #expect(Self.isRefused { $0.target = "http://other/" })
        #expect(Self.isRefused { $0.host = "a b" })
        #expect(Self.isRefused { $0.fields = [HeaderField("a b", "")] })
        for name in ["Content-Length", "transfer-encoding", "host", "connection"] {
            #expect(Self.isRefused { $0.fields = [HeaderField(name, "1")] })
        }
        #expect(!Self.isRefused { $0.fields = [HeaderField("X-a", "grüße\t1")] })
    }

    @Test("client requests: both clients say so, and the server hears nothing")
    func clients() async throws {
        let asked = Box(0)
        try await withServer(
            ScriptedHandler(refuse: { _ in
                asked.change { $0 += 1 }
                return nil
            })
        ) { address in
            let request = ClientRequest("SET a b\r\nGET", "/")
            await #expect { try await AsyncHTTPClient().send(request, to: address) } throws: { "\($0)".contains("cannot be sent") }
            try await onThread { #expect { try HTTPClient(address: address).send(request) } throws: { "\($0)".contains("cannot be sent") } }
        }
        #expect(asked.value == 0)
    }

    @Test("async client: a request of its own leaves no connection, and its time-out is that of the whole answer")
    func alone() async throws {
        let exchanges = Box<[Exchange]>([])
        var handler = ScriptedHandler()
        let other = handler.answer
        handler.answer = { request, exchange in
            guard request.head.hasPath("/never") else { return other(request, exchange) }
            exchanges.change { $0.append(exchange) }
            exchange.begin(status: 200, contentType: "text/plain")
            _ = exchange.write(Array("ab".utf8)) { _ in }
        }
        try await withServer(handler) { address in
            let client = AsyncHTTPClient()
            var request = ClientRequest("GET", "/a")
            request.isAlone = true
            #expect(try await client.send(request, to: .plain(address), coversBody: true).collect() == Array("GET /a ".utf8))
            #expect(await client.idleEndpoints == 0)
            #expect(try await client.send(ClientRequest("GET", "/a"), to: address).collect() == Array("GET /a ".utf8))
            #expect(await client.idleEndpoints == 1)
            request.target = "/never"
            let endless = try await client.send(request, to: .plain(address), timeout: .milliseconds(100), coversBody: true)
            await #expect(throws: HTTPClientError.timedOut) { try await endless.collect() }
        }
    }

    @Test("trust: two that demand the same are one, so that connections are found again")
    func trust() throws {
        #expect(try ServerTrust(name: "a.example") == ServerTrust(name: "a.example"))
        #expect(try ServerTrust(name: "a.example") != ServerTrust(name: "b.example"))
    }

    @Test("clients: a Unix socket whose server stalls costs the timeout, and is reached once its backlog has space")
    func fullQueue() async throws {
        let folder = try Files.makeTemporaryDirectory(prefix: "patina-web-")
        defer { try? Files.remove(folder) }
        let path = "\(folder)/s"
        let listener = try Sockets.listen(onUnix: path)
        defer { close(listener) }
        // As short as it gets.
        #expect(listen(listener, 0) == 0)
        var waiting: [CInt] = []
        while let descriptor = try? Sockets.connectNonBlocking(toUnix: path) { waiting.append(descriptor) }
        #expect(!waiting.isEmpty)
        try await onThread {
            #expect(throws: HTTPClientError.timedOut) {
                try HTTPClient(.unix(path: path), timeout: .milliseconds(50)).send(ClientRequest("GET", "/"))
            }
        }
        let client = AsyncHTTPClient()
        await #expect(throws: HTTPClientError.timedOut) {
            try await client.send(ClientRequest("GET", "/"), to: .unix(path: path), timeout: .milliseconds(50))
        }
        async let answer = client.send(ClientRequest("GET", "/"), to: .unix(path: path), timeout: .seconds(60))
        for descriptor in waiting { close(descriptor) }
        try await onThread {
            // Who is gone comes first.
            while true {
                let connection = accept(listener, nil, nil)
                let text = Array("HTTP/1.1 204 No Content\r\n\r\n".utf8)
                var byte: UInt8 = 0
                let isThere = recv(connection, &byte, 1, 0) == 1
                if isThere { _ = send(connection, text, text.count, CInt(MSG_NOSIGNAL)) }
                close(connection)
                if isThere { return }
            }
        }
        #expect(try await answer.head.status == 204)
    }
}
