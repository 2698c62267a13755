// Goal: requests that all parsers read alike are served; all others are refused (RFC 9112, and HTTP smuggling in general).

import Testing

@testable import PatinaWeb

@Suite("HTTP/1.1 requests") struct HTTP1RequestTests {
    /// What comes back for a request, in one piece and byte by byte: the same.
    static func answer(_ request: String, limits: WebLimits = WebLimits()) -> String {
        let whole = MemoryClient(limits: limits)
        whole.send(request)
        let pieces = MemoryClient(limits: limits)
        for byte in request.utf8 { pieces.send([byte]) }
        let text = whole.takeText()
        #expect(pieces.takeText() == text)
        #expect(pieces.demand.ending == whole.demand.ending)
        return text
    }

    @Test(
        "http/1.1: what is accepted",
        arguments: [
            ("GET /a HTTP/1.1\r\nhost: x\r\n\r\n", "GET /a "),
            ("GET /a?b=c HTTP/1.1\r\nHost:x\r\n\r\n", "GET /a "),
            ("GET http://b:80/a?b HTTP/1.1\r\nhost: x\r\n\r\n", "GET /a "),
            ("GET http://b HTTP/1.1\r\nhost: x\r\n\r\n", "GET / "),
            ("GET HTTPS://b?c=/d HTTP/1.1\r\nhost: x\r\n\r\n", "GET / "),
            ("OPTIONS * HTTP/1.1\r\nhost: x\r\n\r\n", "OPTIONS * "),
            ("QUERY /a HTTP/1.1\r\nhost: x\r\n\r\n", "QUERY /a "),
            ("GET /a HTTP/1.9\r\nhost: x\r\n\r\n", "GET /a "),
            ("GET /a HTTP/1.0\r\n\r\n", "GET /a "),
            ("\r\n\r\nGET /a HTTP/1.1\r\nhost: x\r\n\r\n", "GET /a "),
            ("GET /a HTTP/1.1\r\nhost: x\r\nupgrade: h2c\r\nconnection: upgrade\r\n\r\n", "GET /a "),
            ("GET /a HTTP/1.1\r\nhost:\r\nx: \t \r\n\r\n", "GET /a "),
            ("POST /a HTTP/1.1\r\nhost: x\r\ncontent-length: 3\r\n\r\nabc", "POST /a abc"),
            ("POST /a HTTP/1.1\r\nhost: x\r\nContent-Length: \t003 \r\n\r\nabc", "POST /a abc"),
            ("POST /a HTTP/1.1\r\nhost: x\r\ncontent-length: 0\r\n\r\n", "POST /a "),
            ("POST /a HTTP/1.1\r\nhost: x\r\ntransfer-encoding: chunked\r\n\r\n3\r\nabc\r\n0\r\n\r\n", "POST /a abc"),
            (
                "POST /a HTTP/1.1\r\nhost: x\r\nTransfer-Encoding: Chunked\r\n\r\n"
                    + "002;a=\"b\"\r\nab\r\nA\r\n0123456789\r\n0;x\r\nt: 1\r\n\r\n",
                "POST /a ab0123456789"
            ),
            ("POST /a HTTP/1.1\r\nhost: x\r\ntransfer-encoding: chunked\r\n\r\n0\r\n\r\n", "POST /a "),
        ])
    func accepted(request: String, body: String) {
        let answer = Self.answer(request)
        #expect(answer.hasPrefix("HTTP/1.1 200 OK\r\ncontent-length: \(body.utf8.count)\r\n"), "\(answer)")
        #expect(answer.hasSuffix("\r\n\r\n" + body))
    }

    @Test(
        "http/1.1: what is refused, and the connection with it",
        arguments: [
            // Lengths that two programs may read differently.
            (400, "POST /a HTTP/1.1\r\nhost: x\r\ncontent-length: 3\r\ntransfer-encoding: chunked\r\n\r\n0\r\n\r\n"),
            (400, "POST /a HTTP/1.1\r\nhost: x\r\ntransfer-encoding: chunked\r\ncontent-length: 3\r\n\r\n0\r\n\r\n"),
            (400, "POST /a HTTP/1.1\r\nhost: x\r\ncontent-length: 3\r\ncontent-length: 3\r\n\r\nabc"),
            (400, "POST /a HTTP/1.1\r\nhost: x\r\ncontent-length: 3, 3\r\n\r\nabc"),
            (400, "POST /a HTTP/1.1\r\nhost: x\r\ncontent-length: +3\r\n\r\nabc"),
            (400, "POST /a HTTP/1.1\r\nhost: x\r\ncontent-length: -3\r\n\r\nabc"),
            (400, "POST /a HTTP/1.1\r\nhost: x\r\ncontent-length: 0x3\r\n\r\nabc"),
            (400, "POST /a HTTP/1.1\r\nhost: x\r\ncontent-length:\r\n\r\n"),
            (400, "POST /a HTTP/1.1\r\nhost: x\r\ncontent-length: 9223372036854775808\r\n\r\n"),
            (400, "POST /a HTTP/1.1\r\nhost: x\r\ncontent-length: 18446744073709551619\r\n\r\nabc"),
            (400, "POST /a HTTP/1.0\r\nhost: x\r\ntransfer-encoding: chunked\r\n\r\n0\r\n\r\n"),
            (400, "POST /a HTTP/1.1\r\nhost: x\r\ntransfer-encoding: chunked\r\ntransfer-encoding: chunked\r\n\r\n0\r\n\r\n"),
            (501, "POST /a HTTP/1.1\r\nhost: x\r\ntransfer-encoding: gzip, chunked\r\n\r\n0\r\n\r\n"),
            (501, "POST /a HTTP/1.1\r\nhost: x\r\ntransfer-encoding: chunked, identity\r\n\r\n0\r\n\r\n"),
            (501, "POST /a HTTP/1.1\r\nhost: x\r\ntransfer-encoding:\r\n\r\n0\r\n\r\n"),
            // Lines.
            (400, "GET /a HTTP/1.1\nhost: x\n\n"),
            (400, "GET /a HTTP/1.1\r\nhost: x\n\r\n"),
            (400, "GET /a HTTP/1.1\r\nhost: x\r\na: b\r\n c\r\n\r\n"),
            (400, "GET /a HTTP/1.1\r\n a: b\r\nhost: x\r\n\r\n"),
            (400, "GET /a HTTP/1.1\r\nhost : x\r\n\r\n"),
            (400, "GET /a HTTP/1.1\r\nhost: x\r\ncontent-length : 3\r\n\r\nabc"),
            (400, "GET /a HTTP/1.1\r\nhost: x\r\n: b\r\n\r\n"),
            (400, "GET /a HTTP/1.1\r\nhost: x\r\nnothing\r\n\r\n"),
            (400, "GET /a HTTP/1.1\r\nhost: x\r\na: b\rc\r\n\r\n"),
            (400, "GET /a HTTP/1.1\r\nhost: x\r\na: b\u{0}\r\n\r\n"),
            // The host.
            (400, "GET /a HTTP/1.1\r\n\r\n"),
            (400, "GET /a HTTP/1.1\r\nhost: x\r\nhost: x\r\n\r\n"),
            (400, "GET /a HTTP/1.1\r\nhost: x/y\r\n\r\n"),
            (400, "GET /a HTTP/1.1\r\nhost: x y\r\n\r\n"),
            // The request line.
            (400, "GET /a\r\n\r\n"),
            (400, "GET\r\n\r\n"),
            (400, "GET  /a HTTP/1.1\r\nhost: x\r\n\r\n"),
            (400, "GET /a  HTTP/1.1\r\nhost: x\r\n\r\n"),
            (400, "GET /a HTTP/1.1 \r\nhost: x\r\n\r\n"),
            (400, "GET /a http/1.1\r\nhost: x\r\n\r\n"),
            (400, "GET /a HTTP/2.0\r\nhost: x\r\n\r\n"),
            (400, "GET / HTTP/9.9\r\n\r\n"),
            (400, "PRI * HTTP/2.0\r\n\r\nXX\r\n\r\n"),
            (400, "GET a HTTP/1.1\r\nhost: x\r\n\r\n"),
            (400, "GET * HTTP/1.1\r\nhost: x\r\n\r\n"),
            (400, "GET http:///a HTTP/1.1\r\nhost: x\r\n\r\n"),
            (400, "GET /ä HTTP/1.1\r\nhost: x\r\n\r\n"),
            (405, "CONNECT b:80 HTTP/1.1\r\nhost: b:80\r\n\r\n"),
            (400, "G(T /a HTTP/1.1\r\nhost: x\r\n\r\n"),
            (400, "\u{16}\u{3}\u{1} this is not HTTP"),
            // Chunks.
            (400, "POST /a HTTP/1.1\r\nhost: x\r\ntransfer-encoding: chunked\r\n\r\n3 \r\nabc\r\n0\r\n\r\n"),
            (400, "POST /a HTTP/1.1\r\nhost: x\r\ntransfer-encoding: chunked\r\n\r\n3\nabc\r\n0\r\n\r\n"),
            (400, "POST /a HTTP/1.1\r\nhost: x\r\ntransfer-encoding: chunked\r\n\r\n3;a\nabc\r\n0\r\n\r\n"),
            (400, "POST /a HTTP/1.1\r\nhost: x\r\ntransfer-encoding: chunked\r\n\r\n3\r\nabcd\r\n0\r\n\r\n"),
            (400, "POST /a HTTP/1.1\r\nhost: x\r\ntransfer-encoding: chunked\r\n\r\n3\r\nabc0\r\n\r\n"),
            (400, "POST /a HTTP/1.1\r\nhost: x\r\ntransfer-encoding: chunked\r\n\r\n-3\r\nabc\r\n0\r\n\r\n"),
            (400, "POST /a HTTP/1.1\r\nhost: x\r\ntransfer-encoding: chunked\r\n\r\n0x3\r\nabc\r\n0\r\n\r\n"),
            (400, "POST /a HTTP/1.1\r\nhost: x\r\ntransfer-encoding: chunked\r\n\r\n\r\n"),
            (400, "POST /a HTTP/1.1\r\nhost: x\r\ntransfer-encoding: chunked\r\n\r\n10000000000000003\r\nabc\r\n0\r\n\r\n"),
            (400, "POST /a HTTP/1.1\r\nhost: x\r\ntransfer-encoding: chunked\r\n\r\n0\r\nt 1\r\n\r\n"),
            (400, "POST /a HTTP/1.1\r\nhost: x\r\ntransfer-encoding: chunked\r\n\r\n0\r\nt: 1\n\r\n"),
            // Bodies over the handler's limit, announced and not.
            (413, "POST /a HTTP/1.1\r\nhost: x\r\ncontent-length: 1001\r\n\r\nabc"),
            (413, "POST /a HTTP/1.1\r\nhost: x\r\ntransfer-encoding: chunked\r\n\r\n3e9\r\n" + String(repeating: "a", count: 1_001)),
        ])
    func refused(status: Int, request: String) {
        let client = MemoryClient()
        client.send(request + "GET /smuggled HTTP/1.1\r\nhost: x\r\n\r\n")
        let answer = client.takeText()
        #expect(answer.hasPrefix("HTTP/1.1 \(status) "), "\(request.debugDescription): \(answer)")
        #expect(answer.contains("\r\nconnection: close\r\n"))
        #expect(!answer.contains("smuggled"))
        // What the client still sends is taken from it for a while, or it would not see the answer.
        #expect(client.demand.ending == .linger)
        let pieces = MemoryClient()
        for byte in request.utf8 { pieces.send([byte]) }
        #expect(pieces.takeText() == answer)
    }

    @Test("http/1.1: a head over a limit is refused with 431, one at the limit is not")
    func headLimits() {
        var limits = WebLimits()
        limits.headBytes = 100
        limits.fields = 3
        let frame = "GET / HTTP/1.1\r\nhost: x\r\na: \r\n\r\n".utf8.count
        func request(_ count: Int) -> String { "GET / HTTP/1.1\r\nhost: x\r\na: \(String(repeating: "b", count: count - frame))\r\n\r\n" }
        #expect(Self.answer(request(100), limits: limits).hasPrefix("HTTP/1.1 200 "))
        let tooLong = MemoryClient(limits: limits)
        tooLong.send(request(101))
        #expect(tooLong.takeText().hasPrefix("HTTP/1.1 431 "))
        // Not even a line's end is needed.
        let endless = MemoryClient(limits: limits)
        endless.send(String(repeating: "a", count: 100))
        #expect(endless.takeText().hasPrefix("HTTP/1.1 431 "))
        #expect(Self.answer("GET / HTTP/1.1\r\nhost: x\r\na:\r\nb:\r\n\r\n", limits: limits).hasPrefix("HTTP/1.1 200 "))
        let tooMany = MemoryClient(limits: limits)
        tooMany.send("GET / HTTP/1.1\r\nhost: x\r\na:\r\nb:\r\nc:\r\n\r\n")
        #expect(tooMany.takeText().hasPrefix("HTTP/1.1 431 "))
    }

    @Test("http/1.1: chunk extensions and trailers are bounded")
    func chunkExtras() {
        var limits = WebLimits()
        limits.headBytes = 100
        limits.fields = 4
        let head = "POST / HTTP/1.1\r\nhost: x\r\ntransfer-encoding: chunked\r\n\r\n"
        for rest in [
            "1;" + String(repeating: "a", count: 200), "0\r\na:" + String(repeating: "a", count: 200),
            String(repeating: "1;" + String(repeating: "a", count: 50) + "\r\nb\r\n", count: 3),
            "0\r\n" + String(repeating: "a:\r\n", count: 5),
        ] {
            let client = MemoryClient(limits: limits)
            client.send(head + rest)
            #expect(client.takeText().hasPrefix("HTTP/1.1 431 "), "\(rest)")
        }
    }

    @Test("http/1.1: fields are found whatever their case, and made text only then")
    func fields() {
        let seen = Box<RequestHead?>(nil)
        let handler = ScriptedHandler(answer: { request, exchange in
            seen.set(request.head)
            exchange.respond(status: 200)
        })
        let client = MemoryClient(handler)
        client.send(
            "GET /a%20b?c=d&e HTTP/1.1\r\nHost: x\r\nX-Name: \t one \r\nAUTHORIZATION: Bearer a\r\nx-name: two\r\nx-name-longer: three\r\n"
                + "authorization: b\r\nContent-Type: application/json\r\nempty:\r\n\r\n")
        let head = seen.value
        #expect(head?.path == "/a%20b")
        #expect(head?.hasPath("/a%20b") == true)
        #expect(head?.hasPath("/a%20") == false)
        #expect(head?.query == "c=d&e")
        #expect(head?.value(of: "x-name") == "one")
        #expect(head?.values(of: "x-name") == ["one", "two"])
        #expect(head?.value(of: "x-nam") == nil)
        #expect(head?.value(of: "empty") == "")
        #expect(head?.authorization == ["Bearer a", "b"])
        #expect(head?.contentType == "application/json")
        #expect(head?.hasContentType("application/json") == true)
        #expect(head?.contentLength == nil)
    }

    @Test("http/1.1: a value that is not UTF-8 has replacement characters")
    func bytesInFields() {
        let seen = Box<String?>(nil)
        let handler = ScriptedHandler(answer: { request, exchange in
            seen.set(request.head.value(of: "a"))
            exchange.respond(status: 200)
        })
        let client = MemoryClient(handler)
        client.send(Array("GET / HTTP/1.1\r\nhost: x\r\na: ".utf8) + [0xFF, 0xFE] + Array("\r\n\r\n".utf8))
        #expect(seen.value == "\u{FFFD}\u{FFFD}")
    }
}
