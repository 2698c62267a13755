import Foundation
import PatinaAccess
import PatinaIO
import PatinaProtocol
import PatinaStore
import PatinaWeb
import Synchronization
import TestSupport
import Testing

@testable import PatinaHTTP

@Suite("HTTP transport")
struct TransportTests {
    // MARK: Both versions on one port

    @Test(
        "versions: HTTP/1.1 and HTTP/2 with prior knowledge on one port",
        arguments: [
            ("--http1.1", "1.1"), ("--http2-prior-knowledge", "2"),
        ])
    func versions(option: String, version: String) async throws {
        try await withServer { url in
            let arguments = [
                option, "--silent", "--show-error", "--max-time", "30", "-H", "content-type: application/json", "--write-out",
                "%{http_version} %{http_code}",
            ]
            let whole = try await run("curl", arguments + ["--data", #"["INSERT INTO t VALUES (?)", [[1, 2]]]"#, url + "/v1/queries"])
            #expect(whole.code == 0, "\(whole.errors)")
            #expect(whole.text.hasPrefix("{\"columns\":[\"?1\"]}\n{\"row\":[1,[[1,2]]]}\n{\"eoq\":{\"time\":"))
            #expect(whole.text.hasSuffix("\(version) 200"))
            let refused = try await run("curl", arguments + ["--data", "[", url + "/v1/transactions"])
            #expect(refused.text.hasSuffix("\(version) 400"))
            let missing = try await run("curl", arguments + [url + "/nothing"])
            #expect(missing.text == "\(version) 404")
        }
    }

    @Test("http/1.1: a request that comes byte by byte, and two at once")
    func pieces() async throws {
        try await withServer { url in
            let request = "GET /v1/health HTTP/1.1\r\nhost: x\r\n\r\n"
            let text = try await withConnection(to: url) { connection in
                for byte in request.utf8 { connection.write([byte]) }
                connection.write(request + "GET /nothing HTTP/1.1\r\nhost: x\r\n\r\n")
                return await connection.text { $0.contains("404") }
            }
            #expect(text.components(separatedBy: "HTTP/1.1 200 OK").count == 3)
            #expect(text.contains("HTTP/1.1 404 Not Found"))
        }
    }

    @Test("http/1.1: garbage ends its connection and nothing else")
    func garbage() async throws {
        try await withServer { url in
            for text in ["\u{0}\u{1}\u{2}\r\n\r\n", "GET\r\n\r\n", "PRI * HTTP/2.0\r\n\r\nXX\r\n\r\n", "GET / HTTP/9.9\r\n\r\n"] {
                let answer = try await withConnection(to: url) { connection in
                    connection.write(text)
                    return await connection.text()
                }
                #expect(answer.isEmpty || answer.hasPrefix("HTTP/1.1 4"), "\(text.debugDescription): \(answer)")
            }
            #expect(try await send(.get, url + "/v1/health").status == 200)
        }
    }

    @Test("http/2: a PING is answered")
    func ping() async throws {
        try await withServer { url in
            let payload: [UInt8] = [1, 2, 3, 4, 5, 6, 7, 8]
            let received = try await withConnection(to: url) { connection in
                let settings: [UInt8] = [0, 0, 0, 4, 0, 0, 0, 0, 0]
                let ping: [UInt8] = [0, 0, 8, 6, 0, 0, 0, 0, 0] + payload
                connection.write(Array("PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n".utf8) + settings + ping)
                var received: [UInt8] = []
                while let part = await connection.read() {
                    received += part
                    if received.firstRange(of: payload) != nil { break }
                }
                return received
            }
            // A PING frame with the ACK flag and the same payload.
            #expect(received.firstRange(of: [0, 0, 8, 6, 1, 0, 0, 0, 0] + payload) != nil)
        }
    }

    // MARK: Streaming

    @Test("streaming: the first row is read before the query has its second")
    func notCollected() async throws {
        let gate = Gate()
        var backend = ScriptedBackend()
        backend.onQuery = { (_, _) async throws(StoreError) in
            let rows = ScriptedBackend.rows(columns: ["a"], [[.integer(1)]], [[.integer(2)]])
            let count = ScriptedBackend.Box(Mutex(0))
            return RowBatches(columns: ["a"]) { () async throws(StoreError) in
                let isSecond = count.mutex.withLock { count in
                    count += 1
                    return count == 2
                }
                if isSecond { await gate.pass() }
                return try await rows.next()
            }
        }
        try await withServer(backend) { url in
            let (address, target) = try parts(of: url + "/v1/queries")
            let request = ClientRequest(
                "POST", target, fields: [HeaderField("content-type", "application/json")], body: Array(#""S""#.utf8))
            let answer = try await AsyncHTTPClient().send(request, to: address)
            func next() async throws -> String? { try await answer.nextLine().map { String(decoding: $0, as: UTF8.self) } }
            #expect(try await next() == #"{"columns":["a"]}"#)
            #expect(try await next() == #"{"row":[1,[1]]}"#)
            gate.open()
            #expect(try await next() == #"{"row":[2,[2]]}"#)
            let end = try await next()
            #expect(end?.hasPrefix(#"{"eoq""#) == true)
            #expect(try await next() == nil)
        }
    }

    @Test("streaming: a client that does not read stops the query")
    func backPressure() async throws {
        let pulled = ScriptedBackend.Box(Mutex(0))
        var backend = ScriptedBackend()
        let batch: [[Value]] = [[.text([UInt8](repeating: 0x61, count: 65_536))]]
        backend.onQuery = { (_, _) async throws(StoreError) in
            RowBatches(columns: ["a"]) { () async throws(StoreError) in
                pulled.mutex.withLock { $0 += 1 }
                return batch
            }
        }
        try await withServer(backend) { url in
            try await withConnection(to: url) { connection in
                let head = "POST /v1/queries HTTP/1.1\r\nhost: x\r\ncontent-type: application/json\r\ncontent-length: 3\r\n\r\n"
                connection.write(head + "\"S\"")
                _ = await connection.read()
                // Nothing is read any more: the sockets fill up, and then nothing moves.
                var last = -1
                var current = pulled.mutex.withLock { $0 }
                for _ in 0..<100 where current != last {
                    try await Task.sleep(for: .milliseconds(100))
                    (last, current) = (current, pulled.mutex.withLock { $0 })
                }
                #expect(current == last, "the query never came to rest")
                // The buffers of the system, of both ends.
                #expect(current * 65_536 < 64 * 1_024 * 1_024)
            }
        }
    }

    @Test("streaming: many rows over HTTP/2 come whole")
    func manyRows() async throws {
        var backend = ScriptedBackend()
        backend.onQuery = { (_, _) async throws(StoreError) in
            let next = ScriptedBackend.Box(Mutex(0))
            return RowBatches(columns: ["n", "t"]) { () async throws(StoreError) in
                let start = next.mutex.withLock { next in
                    next += 500
                    return next - 500
                }
                return start >= 50_000 ? nil : (start..<(start + 500)).map { [.integer(Int64($0)), .text("row \($0)")] }
            }
        }
        try await withServer(backend) { url in
            for option in ["--http1.1", "--http2-prior-knowledge"] {
                let output = try await run(
                    "curl",
                    [
                        option, "--silent", "--max-time", "60", "-H", "content-type: application/json", "--data", "\"S\"",
                        url + "/v1/queries",
                    ])
                let lines = output.text.split(separator: "\n")
                try #require(lines.count == 50_002)
                #expect(lines[50_000] == #"{"row":[50000,[49999,"row 49999"]]}"#)
                #expect(lines.last?.hasPrefix("{\"eoq\"") == true)
            }
        }
    }

    @Test("disconnect: a client that goes away cancels its query and its transaction", arguments: ["queries", "transactions"])
    func disconnect(route: String) async throws {
        let gate = Gate()
        let cancelled = ScriptedBackend.Box(Mutex(false))
        @Sendable func hang() async throws(StoreError) {
            gate.arrivals.withLock { $0 += 1 }
            try? await Task.sleep(for: .seconds(3_600))
            if Task.isCancelled { cancelled.mutex.withLock { $0 = true } }
            throw .interrupted
        }
        var backend = ScriptedBackend()
        backend.onTransact = { (_, _) async throws(StoreError) in
            try await hang()
            return ScriptedBackend.outcome(0)
        }
        backend.onQuery = { (_, _) async throws(StoreError) in
            RowBatches(columns: []) { () async throws(StoreError) in
                try await hang()
                return nil
            }
        }
        try await withServer(backend) { url in
            try await withConnection(to: url) { connection in
                let head = "POST /v1/\(route) HTTP/1.1\r\nhost: x\r\ncontent-type: application/json\r\ncontent-length: 5\r\n\r\n"
                connection.write(head + (route == "queries" ? "\"SQL\"" : "[\"S\"]"))
                #expect(await eventually { gate.arrivals.withLock { $0 } == 1 })
            }
            #expect(await eventually { cancelled.mutex.withLock { $0 } })
        }
    }

    // MARK: Bounds

    @Test("limits: what is too much at once is shed, and a stream keeps no place")
    func concurrency() async throws {
        let gate = Gate()
        var backend = ScriptedBackend()
        backend.onTransact = { (statements, _) async throws(StoreError) in
            await gate.pass()
            return ScriptedBackend.outcome(statements.count)
        }
        let stream = Gate()
        backend.onQuery = { (_, _) async throws(StoreError) in
            RowBatches(columns: []) { () async throws(StoreError) in
                await stream.pass()
                return nil
            }
        }
        try await withServer(backend, configured { $0.limits.dataRequests = 2 }) { url in
            try await withThrowingTaskGroup(of: Int.self) { group in
                for _ in 0..<2 {
                    group.addTask { try await send(.post, url + "/v1/transactions", body: #"["A"]"#).status }
                }
                #expect(await eventually { gate.arrivals.withLock { $0 } == 2 })
                let shed = try await send(.post, url + "/v1/transactions", body: #"["A"]"#)
                #expect(shed.status == 503)
                #expect(shed.text == "max concurrency limit reached")
                // Another route has places of its own, and streams that have begun count no more.
                for expected in 1...5 {
                    group.addTask { try await send(.post, url + "/v1/queries", body: #""S""#).status }
                    #expect(await eventually { stream.arrivals.withLock { $0 } == expected })
                }
                stream.open()
                gate.open()
                for try await status in group { #expect(status == 200) }
            }
            #expect(try await send(.post, url + "/v1/transactions", body: #"["A"]"#).status == 200)
        }
    }

    @Test("limits: large transactions are worked on one after another, small ones beside them (5 and 3)")
    func largeBodies() async throws {
        let (running, most) = (ScriptedBackend.Box(Mutex(0)), ScriptedBackend.Box(Mutex(0)))
        let small = Gate()
        var backend = ScriptedBackend()
        backend.onTransact = { (statements, _) async throws(StoreError) in
            guard statements.count == 1 else {
                await small.pass()
                return ScriptedBackend.outcome(statements.count)
            }
            let count = running.mutex.withLock { count in
                count += 1
                return count
            }
            most.mutex.withLock { $0 = max($0, count) }
            try? await Task.sleep(for: .milliseconds(5))
            running.mutex.withLock { $0 -= 1 }
            return ScriptedBackend.outcome(1)
        }
        try await withServer(backend) { url in
            try await withThrowingTaskGroup(of: Int.self) { group in
                for _ in 0..<3 { group.addTask { try await send(.post, url + "/v1/transactions", body: #"["A", "B"]"#).status } }
                #expect(await eventually { small.arrivals.withLock { $0 } == 3 })
                let large = "[\"" + String(repeating: "a", count: 1_100_000) + "\"]"
                try await withThrowingTaskGroup(of: Int.self) { group in
                    for _ in 0..<5 { group.addTask { try await send(.post, url + "/v1/transactions", body: large).status } }
                    for try await status in group { #expect(status == 200) }
                }
                small.open()
                for try await status in group { #expect(status == 200) }
            }
        }
        #expect(most.mutex.withLock { $0 } == 1)
    }

    @Test("limits: a body over the limit is refused with 413, announced or not", arguments: [true, false])
    func bodyLimit(isAnnounced: Bool) async throws {
        try await withServer(ScriptedBackend(), configured { $0.limits.bodyBytes = 1_000 }) { url in
            for (count, status) in [(999, 200), (1_000, 200), (1_001, 413), (100_000, 413)] {
                let body = "\"" + String(repeating: "a", count: count - 2) + "\""
                let length = isAnnounced ? "content-length: \(count)" : "transfer-encoding: chunked"
                let head =
                    "POST /v1/queries HTTP/1.1\r\nhost: x\r\nconnection: close\r\ncontent-type: application/json\r\n\(length)\r\n\r\n"
                let answer = try await withConnection(to: url) { connection in
                    connection.write(head + (isAnnounced ? body : "\(String(count, radix: 16))\r\n\(body)\r\n0\r\n\r\n"))
                    return await connection.text()
                }
                #expect(answer.hasPrefix("HTTP/1.1 \(status) "))
                let text = answer.components(separatedBy: "\r\n\r\n").dropFirst().joined()
                if status == 413 {
                    #expect(text == "the request body is larger than the limit of 1000 bytes (api.max_body_bytes); split the request")
                }
            }
        }
    }

    @Test("limits: a body, or its statements, are refused when they do not fit in memory")
    func memory() async throws {
        let backend = ScriptedBackend()
        try await withServer(backend, configured { $0.limits.web.bodiesBytes = 100_000 }) { url in
            let long = try await send(.post, url + "/v1/transactions", body: "[\"" + String(repeating: "a", count: 100_000) + "\"]")
            #expect(long.status == 413)
            #expect(
                long.text == "the request body is larger than the limit of 100000 bytes (a quarter of perf.memory_mb); split the request")
            // A few letters each: what becomes of them is many times as large.
            let many = try await send(.post, url + "/v1/transactions", body: "[" + String(repeating: "\"a\",", count: 20_000) + "\"a\"]")
            #expect(many.status == 413 && many.text.contains("more than the 2250 statements"))
            #expect(backend.record.transactions.withLock { $0.isEmpty })
            // Rows as they are usual fit as long as their body does.
            let row = #"["INSERT INTO t (v) VALUES (?)",["abc"]]"#
            let usual = "[" + String(repeating: row + ",", count: 2_299) + row + "]"
            for _ in 0..<3 { #expect(try await send(.post, url + "/v1/transactions", body: usual).status == 200) }
            let last = backend.record.transactions.withLock { $0.last?.statements }
            #expect(last == Array(repeating: Statement("INSERT INTO t (v) VALUES (?)", .positional([.text("abc")])), count: 2_300))
        }
    }

    @Test(
        "limits: 300 MB are refused without being buffered, and the server keeps running",
        arguments: ["--http1.1", "--http2-prior-knowledge"])
    func hugeBody(option: String) async throws {
        try await withServer { url in
            try await withTemporaryDirectory { directory in
                // A hole: it costs no disk.
                let file = "\(directory)/huge"
                makeFile(file)
                let handle = try #require(FileHandle(forWritingAtPath: file))
                try handle.truncate(atOffset: 300 * 1_024 * 1_024)
                try handle.close()
                let before = residentBytes()
                for header in ["transfer-encoding: chunked", "expect: 100-continue"] {
                    // Without Expect, and of unknown length where the version has such: the server must count for itself.
                    let output = try await run(
                        "curl",
                        [
                            option, "--silent", "--show-error", "--max-time", "60", "-X", "POST", "-H", "content-type: application/json",
                            "-H", header, "-H", header.hasPrefix("expect") ? "x: y" : "expect:", "--write-out", " %{http_code}", "-T", file,
                            url + "/v1/transactions",
                        ])
                    #expect(output.text.contains("larger than the limit of 67108864 bytes"), "\(header): \(output.errors)")
                    #expect(output.text.contains(" 413"))
                }
                #expect(residentBytes() - before < 200 * 1_024 * 1_024)
            }
            #expect(try await send(.get, url + "/v1/health").status == 200)
        }
    }

    @Test("expect: a client that waits for leave to send its body gets it")
    func expectContinue() async throws {
        try await withServer { url in
            let text = try await withConnection(to: url) { connection in
                let head =
                    "POST /v1/queries HTTP/1.1\r\nhost: x\r\ncontent-type: application/json\r\n"
                    + "expect: 100-continue\r\ncontent-length: 3\r\n\r\n"
                connection.write(head)
                let first = await connection.text { $0.contains("100 Continue") }
                connection.write("\"S\"")
                return first + (await connection.text { $0.contains("eoq") })
            }
            #expect(text.hasPrefix("HTTP/1.1 100 Continue\r\n"))
            #expect(text.contains("HTTP/1.1 200 OK"))
        }
    }

    // MARK: The server itself

    @Test("server: two sockets of one agent share its limits (1 transaction)")
    func sharedLimits() async throws {
        let gate = Gate()
        var backend = ScriptedBackend()
        backend.onTransact = { (_, _) async throws(StoreError) in
            await gate.pass()
            return ScriptedBackend.outcome(1)
        }
        try await withServers(2, backend, configured { $0.limits.dataRequests = 1 }) { urls in
            async let first = send(.post, urls[0] + "/v1/transactions", body: #"["A"]"#)
            #expect(await eventually { gate.arrivals.withLock { $0 } == 1 })
            let second = try await send(.post, urls[1] + "/v1/transactions", body: #"["A"]"#)
            gate.open()
            let statuses = [try await first.status, second.status]
            #expect(statuses == [200, 503])
        }
    }

    @Test("server: a busy port is named with its key")
    func busyPort() async throws {
        try await withServer { url in
            let address = try #require(Address(String(url.dropFirst("http://".count))))
            let second = HTTPServer(.init(), backend: ScriptedBackend(), loop: .shared, logger: quietLog.logger(label: "test"))
            let error = #expect(throws: SystemError.self) { try second.start(on: address) }
            #expect(error?.reason == "Address already in use")
        }
    }

    @Test("server: a shutdown sends GOAWAY to idle HTTP/2 clients and lets requests in progress finish")
    func gracefulShutdown() async throws {
        let gate = Gate()
        var backend = ScriptedBackend()
        backend.onTransact = { (statements, _) async throws(StoreError) in
            await gate.pass()
            return ScriptedBackend.outcome(statements.count)
        }
        let server = HTTPServer(.init(), backend: backend, loop: .shared, logger: quietLog.logger(label: "test"))
        let url = "http://\(try server.start(on: loopback))"
        let ended = OneShot<Void>()
        async let transaction = send(.post, url + "/v1/transactions", body: #"["A"]"#)
        let received = try await withConnection(to: url) { connection in
            let settings: [UInt8] = [0, 0, 0, 4, 0, 0, 0, 0, 0]
            connection.write(Array("PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n".utf8) + settings)
            _ = await connection.read()
            #expect(await eventually { gate.arrivals.withLock { $0 } == 1 })
            Task {
                await server.shutdown(grace: .seconds(30))
                ended.complete(())
            }
            var received: [UInt8] = []
            while let part = await connection.read() { received += part }
            return received
        }
        // A GOAWAY frame: 8 bytes, type 7, stream 0, then the last stream that is served.
        #expect(received.firstRange(of: [0, 0, 8, 7, 0, 0, 0, 0, 0]) != nil)
        gate.open()
        let status = try await transaction.status
        #expect(status == 200)
        _ = await ended.wait()
    }

    @Test("server: IPv6")
    func ipv6() async throws {
        try await withServer(on: try #require(Address("[::1]:0"))) { url in
            #expect(url.hasPrefix("http://[::1]:") && !url.hasSuffix(":0"))
            let status = try await send(.get, url + "/v1/health").status
            #expect(status == 200)
        }
    }
}

/// Bytes of memory that this process has in use.
private func residentBytes() -> Int {
    let fields = (try? String(contentsOfFile: "/proc/self/statm", encoding: .utf8))?.split(separator: " ") ?? []
    return fields.count > 1 ? (Int(fields[1]) ?? 0) * 4_096 : 0
}
