// Goal: HTTP/2 serves what HTTP/1.1 serves, many requests at once.

import Testing

@testable import PatinaWeb

@Suite("HTTP/2") struct HTTP2SessionTests {
    @Test("http/2: requests with and without a body, one after another and together")
    func requests() {
        let client = HTTP2Client()
        #expect(client.answer("GET", "/a?b=c")?.text == "GET /a ")
        #expect(client.answer("POST", "/a", body: Array("text".utf8))?.text == "POST /a text")
        let ids = (0..<100).map { client.request("PUT", "/\($0)", body: [0x61]) }
        client.talk()
        for (number, id) in ids.enumerated() {
            #expect(client.answers[id]?.text == "PUT /\(number) a")
            let length = "PUT /\(number) a".utf8.count
            #expect(client.answers[id]?.fields == [":status": "200", "content-length": "\(length)"])
            #expect(client.answers[id]?.code == 0)
        }
        #expect(client.memory.demand == .init())
    }

    @Test("http/2: the head of a request reads as that of HTTP/1.1")
    func heads() {
        let seen = Box<RequestHead?>(nil)
        let client = HTTP2Client(
            MemoryClient(
                ScriptedHandler(answer: { request, exchange in
                    seen.set(request.head)
                    exchange.respond(status: 200)
                })))
        let fields = [
            ("content-type", "application/json"), ("authorization", "a"), ("x", "b"), ("authorization", "c"), ("content-length", "2"),
        ]
        _ = client.answer("POST", "/a%20b?c=d&e", fields, body: [1, 2])
        let head = seen.value
        #expect(head?.version == .http2)
        #expect(head?.method == .post)
        #expect(head?.methodName == "POST")
        #expect(head?.path == "/a%20b")
        #expect(head?.query == "c=d&e")
        #expect(head?.hasContentType("application/json") == true)
        #expect(head?.contentLength == 2)
        #expect(head?.authorization == ["a", "c"])
        #expect(head?.value(of: "host") == "x")
        #expect(head?.value(of: "x") == "b")
    }

    @Test("http/2: fields of an answer, HEAD, and statuses without a body")
    func answers() {
        let handler = ScriptedHandler(answer: { request, exchange in
            exchange.respond(
                status: request.head.hasPath("/empty") ? 204 : 200, contentType: "text/plain", fields: [HeaderField("allow", "GET")],
                body: [0x61])
        })
        let client = HTTP2Client(MemoryClient(handler))
        let fields = [":status": "200", "allow": "GET", "content-type": "text/plain", "content-length": "1"]
        #expect(client.answer("GET", "/") == .init(fields: fields, body: [0x61], code: 0))
        #expect(client.answer("HEAD", "/") == .init(fields: fields, body: [], code: 0))
        #expect(client.answer("GET", "/empty") == .init(fields: [":status": "204", "allow": "GET", "content-type": "text/plain"], code: 0))
    }

    @Test("http/2: a stream ends with its head for HEAD, and no server is connected to")
    func headOfStream() throws {
        let exchanges = Box<[Exchange]>([])
        let count = Box(0)
        let client = HTTP2Client(MemoryClient(HTTP1SessionTests.holding(exchanges)))
        let id = client.request("HEAD", "/")
        client.talk()
        let exchange = try #require(exchanges.value.first)
        exchange.onGone { count.change { $0 += 1 } }
        exchange.begin(status: 200)
        #expect(exchange.write([0x61]) { _ in } == .gone)
        client.talk()
        #expect(client.answers[id] == .init(fields: [":status": "200"], code: 0))
        #expect(count.value == 1)
        let tunnel = client.request("CONNECT", "", authority: "b:80")
        client.talk()
        #expect(client.answers[tunnel]?.status == "405")
    }

    @Test("http/2: a control character in a field of an answer becomes a blank, as over HTTP/1.1")
    func controls() {
        let field = HeaderField("a", "b\r\nc\u{0}é")
        let client = HTTP2Client(MemoryClient(ScriptedHandler(answer: { _, exchange in exchange.respond(status: 200, fields: [field]) })))
        #expect(client.answer("GET", "/")?.fields["a"] == "b  c é")
    }

    @Test("http/2: a stream comes in pieces, and one that breaks off is reset")
    func streaming() throws {
        let exchanges = Box<[Exchange]>([])
        let client = HTTP2Client(MemoryClient(HTTP1SessionTests.holding(exchanges)))
        let id = client.request("GET", "/")
        client.talk()
        let exchange = try #require(exchanges.value.first)
        exchange.begin(status: 200)
        client.talk()
        #expect(client.answers[id] == nil)
        #expect(exchange.write([]) { _ in } == .wanted)
        client.talk()
        #expect(client.answers[id]?.status == "200")
        for count in 1...3 {
            #expect(exchange.write([UInt8](repeating: 0x61, count: 20_000)) { _ in } == .wanted)
            client.talk()
            #expect(client.answers[id]?.body.count == count * 20_000)
        }
        exchange.finish()
        client.talk()
        #expect(client.answers[id]?.code == 0)
        let broken = client.request("GET", "/")
        client.talk()
        exchanges.value[1].begin(status: 200)
        _ = exchanges.value[1].write([0x61]) { _ in }
        exchanges.value[1].abort()
        client.talk()
        #expect(client.answers[broken]?.code == 2)
        #expect(exchanges.value[1].isGone)
    }

    @Test("http/2: a client that does not read makes its handler wait, and no other")
    func backPressure() throws {
        let exchanges = Box<[Exchange]>([])
        let outcomes = Box<[WriteOutcome]>([])
        var limits = WebLimits()
        limits.queuedBytes = 10_000
        let client = HTTP2Client(MemoryClient(HTTP1SessionTests.holding(exchanges), limits: limits), window: 1_000)
        client.isReading = false
        _ = client.request("GET", "/")
        let other = client.request("GET", "/")
        client.talk()
        let exchange = try #require(exchanges.value.first)
        exchange.begin(status: 200)
        #expect(exchange.write([UInt8](repeating: 0, count: 5_000)) { _ in } == .wanted)
        #expect(exchange.write([UInt8](repeating: 0, count: 7_000)) { outcome in outcomes.change { $0.append(outcome) } } == nil)
        client.talk()
        #expect(outcomes.value == [])
        exchanges.value[1].respond(status: 200, body: [0x61])
        client.talk()
        #expect(client.answers[other]?.text == "a")
        client.reset(1)
        client.talk()
        #expect(outcomes.value == [.gone])
    }

    @Test("http/2: a client that resets its request, or leaves, ends the work for it")
    func gone() {
        let exchanges = Box<[Exchange]>([])
        let gone = Box(0)
        let client = HTTP2Client(MemoryClient(HTTP1SessionTests.holding(exchanges)))
        let ids = (0..<3).map { _ in client.request("GET", "/") }
        client.talk()
        for exchange in exchanges.value { exchange.onGone { gone.change { $0 += 1 } } }
        client.reset(ids[0])
        client.talk()
        #expect(gone.value == 1)
        exchanges.value[1].respond(status: 200)
        client.memory.leave()
        #expect(gone.value == 2)
        // A handler that asks later is notified at once, but not for a stream that was answered.
        for exchange in exchanges.value { exchange.onGone { gone.change { $0 += 1 } } }
        #expect(gone.value == 4)
        for exchange in exchanges.value { #expect(exchange.isGone) }
    }

    @Test("http/2: a refused request may still be sending", arguments: [true, false])
    func refusal(isAnnounced: Bool) {
        let handler = ScriptedHandler(refuse: { $0.hasPath("/no") ? Response(status: 401) : nil })
        let client = HTTP2Client(MemoryClient(handler))
        let fields = isAnnounced ? [("content-length", "3000000")] : []
        let body = [UInt8](repeating: 0x61, count: 3_000_000)
        for _ in 0..<5 {
            let large = client.request("POST", "/", fields, body: body)
            client.talk()
            #expect(client.answers[large] == .init(fields: [":status": "413", "content-length": "14"], body: Array("more than 1000".utf8)))
            // A client that goes on all the same is stopped.
            client.memory.pass(.seconds(3))
            client.talk()
            #expect(client.answers[large]?.code == 0)
            #expect(client.answer("POST", "/no", fields, body: body)?.status == "401")
        }
        #expect(client.answer("POST", "/", body: [0x61])?.text == "POST / a")
        #expect(client.memory.budget.bytes == 0)
    }

    @Test("http/2: a PING is answered")
    func ping() {
        let memory = MemoryClient()
        let payload: [UInt8] = [1, 2, 3, 4, 5, 6, 7, 8]
        memory.send(Frame.preface + Frame.settings + Frame.make(6, 0, 0, payload))
        let pings = Frame.parse(memory.takeBytes()).filter { $0.type == 6 }
        #expect(pings.map(\.flags) == [1])
        #expect(pings.map(\.payload) == [payload])
    }

    @Test("http/2: a client that holds its body back is asked to send it, unless the handler does not want it")
    func expectation() {
        let client = HTTP2Client()
        let expects = [("expect", "100-Continue")]
        let wanted = client.request("POST", "/", expects, body: [], isOpen: true)
        let unwanted = client.request("POST", "/", expects + [("content-length", "5000")], body: [], isOpen: true)
        let silent = client.request("POST", "/", body: [], isOpen: true)
        client.talk()
        #expect(client.answers[wanted]?.status == "100")
        #expect(client.answers[unwanted]?.status == "413")
        #expect(client.answers[silent] == nil)
        #expect(client.answer("POST", "/", expects, body: [0x61])?.text == "POST / a")
        #expect(client.answer("GET", "/", expects)?.fields == [":status": "200", "content-length": "6"])
    }

    @Test("http/2: draining says so, serves what is on its way, and ends")
    func draining() {
        let exchanges = Box<[Exchange]>([])
        let client = HTTP2Client(MemoryClient(HTTP1SessionTests.holding(exchanges)))
        let first = client.request("GET", "/")
        client.talk()
        client.memory.drain(isFinal: false)
        // Sent before the client has read that the server is about to go.
        let second = client.request("GET", "/")
        client.talk()
        #expect(client.goodbyes == [[Int64(Int32.max), 0]])
        client.memory.drain(isFinal: true)
        client.talk()
        #expect(client.goodbyes.last == [Int64(second), 0])
        #expect(client.memory.demand.ending == nil)
        for exchange in exchanges.value { exchange.respond(status: 200) }
        client.talk()
        #expect(client.answers[first]?.status == "200")
        #expect(client.answers[second]?.status == "200")
        #expect(client.memory.demand.ending == .linger)
        let idle = HTTP2Client()
        idle.talk()
        idle.memory.drain(isFinal: false)
        idle.memory.drain(isFinal: true)
        idle.talk()
        #expect(idle.goodbyes.count == 2)
        #expect(idle.memory.demand.ending == .linger)
    }

    @Test("http/2: silence, a body that does not come, and an answer that is not read")
    func timeouts() {
        let idle = HTTP2Client()
        #expect(idle.answer("GET", "/")?.status == "200")
        idle.memory.pass(.seconds(300))
        #expect(idle.memory.demand.ending == nil)
        idle.memory.pass(.seconds(1))
        #expect(idle.memory.demand.ending == .linger)

        let slow = HTTP2Client()
        let id = slow.request("POST", "/", body: [0x61], isOpen: true)
        slow.talk()
        slow.memory.pass(.seconds(60))
        slow.talk()
        #expect(slow.answers[id] == nil)
        slow.memory.pass(.seconds(1))
        slow.talk()
        #expect(slow.answers[id]?.status == "408")

        var handler = ScriptedHandler()
        handler.answer = { _, exchange in exchange.respond(status: 200, body: [UInt8](repeating: 0, count: 100_000)) }
        let deaf = HTTP2Client(MemoryClient(handler))
        deaf.isReading = false
        let unread = deaf.request("GET", "/")
        deaf.talk()
        deaf.memory.pass(.seconds(301))
        deaf.talk()
        #expect(deaf.answers[unread]?.code == 8)
    }
}
