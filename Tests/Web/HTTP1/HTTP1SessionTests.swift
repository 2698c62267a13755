// Goal: one request after another on a connection, whatever clients and handlers do in between.

import Testing

@testable import PatinaWeb

@Suite("HTTP/1.1 connections") struct HTTP1SessionTests {
    static let get = "GET /a HTTP/1.1\r\nhost: x\r\n\r\n"
    static let ok = "HTTP/1.1 200 OK\r\ncontent-length: 7\r\n\r\nGET /a "

    /// Keeps the exchanges, to be answered by the test.
    static func holding(_ exchanges: Box<[Exchange]>) -> ScriptedHandler {
        ScriptedHandler(answer: { _, exchange in exchanges.change { $0.append(exchange) } })
    }

    @Test("keep-alive: requests one after another, and many at once")
    func keepAlive() {
        let client = MemoryClient()
        for _ in 0..<3 {
            client.send(Self.get)
            #expect(client.takeText() == Self.ok)
            #expect(client.demand == .init())
        }
        client.send(String(repeating: Self.get, count: 100) + "GET /a HT")
        #expect(client.takeText() == String(repeating: Self.ok, count: 100))
        client.send("TP/1.1\r\nhost: x\r\n\r\n")
        #expect(client.takeText() == Self.ok)
    }

    @Test(
        "keep-alive: who wants the connection closed, and who does not",
        arguments: [
            ("HTTP/1.1", "", nil), ("HTTP/1.1", "connection: close", "close"), ("HTTP/1.1", "Connection: x, Close ,y", "close"),
            ("HTTP/1.1", "connection: closed", nil), ("HTTP/1.1", "connection: keep-alive", nil),
            ("HTTP/1.0", "", "close"), ("HTTP/1.0", "connection: Keep-Alive", "keep-alive"),
        ] as [(String, String, String?)])
    func persistence(version: String, field: String, said: String?) {
        let client = MemoryClient()
        client.send("GET /a \(version)\r\nhost: x\r\n" + (field.isEmpty ? "" : field + "\r\n") + "\r\n")
        let answer = client.takeText()
        #expect(answer.contains("connection:") == (said != nil))
        if let said { #expect(answer.contains("\r\nconnection: \(said)\r\n")) }
        #expect(client.demand.ending == (said == "close" ? .linger : nil))
    }

    @Test("heads: long ones that are not whole have a bound together")
    func unfinishedHeads() {
        var limits = WebLimits()
        limits.bodiesBytes = 20_000
        let (whole, long) = ("GET /a HTTP/1.1\r\nhost: x\r\nx: ", String(repeating: "a", count: 30_000))
        let client = MemoryClient(limits: limits)
        client.send(whole + long + "\r\n\r\n")
        #expect(client.takeText() == Self.ok)
        client.send(whole + long)
        #expect(client.takeText().hasPrefix("HTTP/1.1 503"))
        #expect(client.demand.ending == .linger)
    }

    @Test("pipelining: answers come in the order of the requests, and little is read ahead")
    func pipelining() throws {
        let exchanges = Box<[Exchange]>([])
        var limits = WebLimits()
        limits.pipelinedBytes = 100
        let client = MemoryClient(Self.holding(exchanges), limits: limits)
        client.send(String(repeating: Self.get, count: 3))
        #expect(exchanges.value.count == 1)
        #expect(client.demand.wantsRead)
        client.send(Self.get + Self.get)
        #expect(!client.demand.wantsRead)
        for number in 0..<5 {
            try #require(exchanges.value.count == number + 1)
            exchanges.value[number].respond(status: 200, body: [UInt8(ascii: "0") + UInt8(number)])
            client.turn()
            #expect(client.takeText().hasSuffix("\r\n\r\n\(number)"))
        }
        #expect(client.demand == .init())
    }

    @Test("pipelining: who does not read its answers gets no more of them")
    func unreadAnswers() {
        let count = Box(0)
        let handler = ScriptedHandler(answer: { _, exchange in
            count.change { $0 += 1 }
            exchange.respond(status: 200, body: [UInt8](repeating: 0x61, count: 100_000))
        })
        let client = MemoryClient(handler)
        client.setRoom(0)
        client.send(String(repeating: Self.get, count: 100))
        #expect(count.value == 3)
        #expect(!client.demand.wantsRead)
        client.setRoom(100_000)
        #expect(count.value == 4)
        client.setRoom(.max)
        #expect(count.value == 100)
        #expect(client.takeBytes().count { $0 == 0x61 } == 100 * 100_000)
        #expect(client.demand == .init())
    }

    @Test("answers: an exchange counts once")
    func answeredOnce() throws {
        let exchanges = Box<[Exchange]>([])
        let client = MemoryClient(Self.holding(exchanges))
        client.send(Self.get)
        let exchange = try #require(exchanges.value.first)
        #expect(!exchange.isGone)
        exchange.respond(status: 201)
        exchange.respond(status: 202)
        exchange.begin(status: 203)
        #expect(exchange.write([1]) { _ in } == .gone)
        exchange.finish()
        exchange.abort()
        #expect(exchange.isGone)
        client.send(Self.get)
        exchange.respond(status: 204)
        exchanges.value.last?.respond(status: 205)
        #expect(client.takeText() == "HTTP/1.1 201 Created\r\ncontent-length: 0\r\n\r\nHTTP/1.1 205 \r\ncontent-length: 0\r\n\r\n")
    }

    @Test("answers: a handler that forgets its exchange answers 500, or breaks the stream off")
    func forgotten() {
        let client = MemoryClient(ScriptedHandler(answer: { _, _ in }))
        client.send(Self.get)
        #expect(client.takeText().hasPrefix("HTTP/1.1 500 Internal Server Error\r\n"))
        let broken = MemoryClient(
            ScriptedHandler(answer: { _, exchange in
                exchange.begin(status: 200)
                _ = exchange.write([0x61]) { _ in }
            }))
        broken.send(Self.get)
        #expect(broken.takeText() == "HTTP/1.1 200 OK\r\ntransfer-encoding: chunked\r\n\r\n1\r\na\r\n")
        #expect(broken.demand.ending == .close)
        // To HTTP/1.0 the end of the connection is a good one.
        let old = MemoryClient(
            ScriptedHandler(answer: { _, exchange in
                exchange.begin(status: 200)
                _ = exchange.write([0x61]) { _ in }
            }))
        old.send("GET /a HTTP/1.0\r\n\r\n")
        #expect(old.takeText().hasSuffix("\r\n\r\na"))
        #expect(old.demand.ending == .reset)
    }

    @Test("answers: fields, and statuses without a body")
    func fields() {
        let handler = ScriptedHandler(answer: { request, exchange in
            exchange.respond(
                status: request.head.hasPath("/empty") ? 204 : 405, contentType: "text/plain",
                fields: [HeaderField("allow", "GET"), HeaderField("x", "a\r\nb: c")], body: [0x61])
        })
        let client = MemoryClient(handler)
        client.send(Self.get)
        #expect(
            client.takeText()
                == "HTTP/1.1 405 Method Not Allowed\r\nallow: GET\r\nx: a  b: c\r\ncontent-type: text/plain\r\ncontent-length: 1\r\n\r\na")
        client.send("GET /empty HTTP/1.1\r\nhost: x\r\n\r\n")
        #expect(client.takeText() == "HTTP/1.1 204 No Content\r\nallow: GET\r\nx: a  b: c\r\ncontent-type: text/plain\r\n\r\n")
    }

    @Test("head: the answer has the length of the body and not the body")
    func head() {
        let client = MemoryClient()
        client.send("HEAD /a HTTP/1.1\r\nhost: x\r\n\r\n")
        #expect(client.takeText() == "HTTP/1.1 200 OK\r\ncontent-length: 8\r\n\r\n")
        client.send(Self.get)
        #expect(client.takeText() == Self.ok)
    }

    @Test("head: a stream ends with its head, and its handler is notified")
    func headOfStream() throws {
        let exchanges = Box<[Exchange]>([])
        let count = Box(0)
        let client = MemoryClient(Self.holding(exchanges))
        client.send("HEAD /a HTTP/1.1\r\nhost: x\r\n\r\n" + Self.get)
        let exchange = try #require(exchanges.value.first)
        exchange.onGone { count.change { $0 += 1 } }
        exchange.begin(status: 200)
        client.turn()
        #expect(client.takeText() == "HTTP/1.1 200 OK\r\ntransfer-encoding: chunked\r\n\r\n")
        #expect(exchange.write([]) { _ in } == .gone)
        #expect(count.value == 1 && exchange.isGone)
        try #require(exchanges.value.count == 2)
        exchanges.value[1].respond(status: 200, body: Array("GET /a ".utf8))
        client.turn()
        #expect(client.takeText() == Self.ok)
    }

    @Test("date: each answer says when it was made")
    func date() {
        let seconds = Box(784_111_777)
        let client = MemoryClient(date: DateHeader { seconds.value })
        let framed = HTTP2Client(MemoryClient(date: DateHeader { seconds.value }))
        for text in ["Sun, 06 Nov 1994 08:49:37 GMT", "Sun, 06 Nov 1994 08:49:38 GMT"] {
            client.send(Self.get)
            #expect(client.takeText() == "HTTP/1.1 200 OK\r\ndate: \(text)\r\ncontent-length: 7\r\n\r\nGET /a ")
            #expect(framed.answer("GET", "/a")?.fields == [":status": "200", "date": text, "content-length": "7"])
            seconds.change { $0 += 1 }
        }
    }

    @Test("expect: a client gets leave to send its body, and a refused one none")
    func expectContinue() {
        let handler = ScriptedHandler(refuse: { $0.hasPath("/no") ? Response(status: 401) : nil })
        let client = MemoryClient(handler)
        client.send("POST /a HTTP/1.1\r\nhost: x\r\nexpect: 100-continue\r\ncontent-length: 1\r\n\r\n")
        #expect(client.takeText() == "HTTP/1.1 100 Continue\r\n\r\n")
        client.send("b")
        #expect(client.takeText() == "HTTP/1.1 200 OK\r\ncontent-length: 9\r\n\r\nPOST /a b")
        // Who does not wait needs no leave.
        client.send("POST /a HTTP/1.1\r\nhost: x\r\nexpect: 100-continue\r\ncontent-length: 1\r\n\r\nb")
        #expect(client.takeText() == "HTTP/1.1 200 OK\r\ncontent-length: 9\r\n\r\nPOST /a b")
        client.send("POST /no HTTP/1.1\r\nhost: x\r\nexpect: 100-continue\r\ncontent-length: 1\r\n\r\n")
        #expect(client.takeText() == "HTTP/1.1 401 Unauthorized\r\ncontent-length: 0\r\nconnection: close\r\n\r\n")
        #expect(client.demand.ending == .linger)
    }

    @Test("refusal: a short body is skipped, a long one ends the connection")
    func refusal() {
        let handler = ScriptedHandler(refuse: { $0.hasPath("/no") ? Response(status: 404) : nil })
        let client = MemoryClient(handler)
        for pieces in [["ab" + Self.get], ["a", "b", Self.get]] {
            client.send("POST /no HTTP/1.1\r\nhost: x\r\ncontent-length: 2\r\n\r\n")
            for piece in pieces { client.send(piece) }
            #expect(client.takeText() == "HTTP/1.1 404 Not Found\r\ncontent-length: 0\r\n\r\n" + Self.ok)
        }
        client.send("POST /no HTTP/1.1\r\nhost: x\r\ncontent-length: 1000000\r\n\r\n")
        #expect(client.takeText() == "HTTP/1.1 404 Not Found\r\ncontent-length: 0\r\nconnection: close\r\n\r\n")
        #expect(client.demand.ending == .linger)
    }

    @Test("streaming: chunks, and the end of the connection for HTTP/1.0")
    func streaming() {
        let handler = ScriptedHandler(answer: { request, exchange in
            exchange.begin(status: 200, contentType: "application/x-ndjson")
            let outcome = request.head.method == .head ? WriteOutcome.gone : .wanted
            #expect(exchange.write([]) { _ in } == outcome)
            #expect(exchange.write([UInt8](repeating: 0x61, count: 17)) { _ in } == outcome)
            exchange.finish()
        })
        let client = MemoryClient(handler)
        let text = String(repeating: "a", count: 17)
        client.send(Self.get)
        #expect(
            client.takeText()
                == "HTTP/1.1 200 OK\r\ncontent-type: application/x-ndjson\r\ntransfer-encoding: chunked\r\n\r\n11\r\n\(text)\r\n0\r\n\r\n")
        client.send("HEAD /a HTTP/1.1\r\nhost: x\r\n\r\n")
        #expect(client.takeText().hasSuffix("transfer-encoding: chunked\r\n\r\n"))
        client.send("GET /a HTTP/1.0\r\nconnection: keep-alive\r\n\r\n")
        #expect(client.takeText() == "HTTP/1.1 200 OK\r\ncontent-type: application/x-ndjson\r\nconnection: close\r\n\r\n\(text)")
        #expect(client.demand.ending == .linger)
    }

    @Test("streaming: a connection that is to be closed stays open until the end", arguments: ["HTTP/1.0", "HTTP/1.1"])
    func lastStream(version: String) throws {
        let exchanges = Box<[Exchange]>([])
        let client = MemoryClient(Self.holding(exchanges))
        client.send("GET /a \(version)\r\nhost: x\r\nconnection: close\r\n\r\n")
        let exchange = try #require(exchanges.value.first)
        exchange.begin(status: 200)
        _ = exchange.write([0x61]) { _ in }
        client.turn()
        #expect(client.demand.ending == nil)
        #expect(exchange.write([0x62]) { _ in } == .wanted)
        exchange.finish()
        client.turn()
        #expect(client.demand.ending == .linger)
    }

    @Test("streaming: a client that does not read makes the handler wait")
    func backPressure() throws {
        let exchanges = Box<[Exchange]>([])
        let outcomes = Box<[WriteOutcome]>([])
        var limits = WebLimits()
        limits.queuedBytes = 1_000
        let client = MemoryClient(Self.holding(exchanges), limits: limits)
        client.send(Self.get)
        let exchange = try #require(exchanges.value.first)
        exchange.begin(status: 200)
        client.setRoom(500)
        let piece = [UInt8](repeating: 0x61, count: 600)
        #expect(exchange.write(piece) { _ in } == .wanted)
        #expect(exchange.write(piece) { _ in } == .wanted)
        #expect(exchange.write(piece) { outcome in outcomes.change { $0.append(outcome) } } == nil)
        client.turn()
        #expect(client.demand.wantsWrite)
        client.setRoom(100)
        #expect(outcomes.value == [])
        client.setRoom(1_000)
        #expect(outcomes.value == [.wanted])
        client.setRoom(.max)
        exchange.finish()
        client.turn()
        #expect(client.takeText().filter { $0 == "a" }.count == 1_800 + 1)
        #expect(client.demand == .init())
    }

    @Test("gone: a client that leaves ends its request and its stream")
    func gone() throws {
        let exchanges = Box<[Exchange]>([])
        let count = Box(0)
        let outcomes = Box<[WriteOutcome]>([])
        let waiting = MemoryClient(Self.holding(exchanges))
        waiting.send(Self.get)
        exchanges.value[0].onGone { count.change { $0 += 1 } }
        waiting.leave()
        #expect(count.value == 1)
        #expect(exchanges.value[0].isGone)
        exchanges.value[0].onGone { count.change { $0 += 1 } }
        #expect(count.value == 2)
        let reading = MemoryClient(Self.holding(exchanges))
        reading.send(Self.get)
        reading.setRoom(0)
        exchanges.value[1].begin(status: 200)
        let piece = [UInt8](repeating: 0, count: 1_000_000)
        #expect(exchanges.value[1].write(piece) { outcome in outcomes.change { $0.append(outcome) } } == nil)
        reading.leave()
        #expect(outcomes.value == [.gone])
        #expect(exchanges.value[1].write(piece) { _ in } == .gone)
        // An answer in time is the end of the matter.
        let served = MemoryClient(Self.holding(exchanges))
        served.send(Self.get)
        exchanges.value[2].onGone { count.change { $0 += 1 } }
        exchanges.value[2].respond(status: 200)
        exchanges.value[2].onGone { count.change { $0 += 1 } }
        served.leave()
        exchanges.value[2].onGone { count.change { $0 += 1 } }
        #expect(count.value == 2)
    }

    @Test("timeouts: silence, a head and a body that do not come, and a client that does not read")
    func timeouts() {
        let silent = MemoryClient()
        silent.pass(.seconds(60))
        #expect(silent.demand.ending == nil)
        silent.pass(.seconds(1))
        #expect(silent.demand.ending == .close)
        #expect(silent.takeText() == "")

        let idle = MemoryClient()
        idle.send(Self.get)
        idle.pass(.seconds(300))
        idle.send(Self.get)
        idle.pass(.seconds(300))
        #expect(idle.demand.ending == nil)
        _ = idle.takeText()
        idle.pass(.seconds(1))
        #expect(idle.demand.ending == .close)
        #expect(idle.takeText() == "")

        let slowHead = MemoryClient()
        for byte in "GET /".utf8 {
            slowHead.send([byte])
            slowHead.pass(.seconds(13))
        }
        #expect(slowHead.takeText().hasPrefix("HTTP/1.1 408 Request Timeout\r\n"))

        let slowBody = MemoryClient()
        slowBody.send("POST / HTTP/1.1\r\nhost: x\r\ncontent-length: 10\r\n\r\n")
        for _ in 0..<9 {
            slowBody.pass(.seconds(50))
            slowBody.send("a")
        }
        #expect(slowBody.takeText() == "")
        slowBody.pass(.seconds(61))
        #expect(slowBody.takeText().hasPrefix("HTTP/1.1 408 Request Timeout\r\n"))

        let deaf = MemoryClient()
        deaf.setRoom(3)
        deaf.send(Self.get)
        deaf.pass(.seconds(300))
        #expect(deaf.demand.ending == nil)
        deaf.pass(.seconds(1))
        #expect(deaf.demand.ending == .close)
    }

    @Test("draining: an idle connection closes, a busy one after its answer")
    func draining() {
        let idle = MemoryClient()
        idle.send(Self.get)
        idle.drain(isFinal: false)
        #expect(idle.demand.ending == .close)
        let silent = MemoryClient()
        silent.drain(isFinal: false)
        #expect(silent.demand.ending == .close)
        let exchanges = Box<[Exchange]>([])
        let busy = MemoryClient(Self.holding(exchanges))
        busy.send(Self.get)
        busy.drain(isFinal: false)
        busy.drain(isFinal: true)
        #expect(busy.demand.ending == nil)
        exchanges.value[0].respond(status: 200)
        busy.turn()
        #expect(busy.takeText() == "HTTP/1.1 200 OK\r\ncontent-length: 0\r\nconnection: close\r\n\r\n")
        #expect(busy.demand.ending == .linger)
    }
}
