// Goal: a thread that keeps answering one client reads its socket, and the client notices nothing of who reads.
// Method: a worker like those of the runtime, driven by the test; requests report on which thread they were read.

import Glibc
import PatinaIO
import PatinaProtocol
import Testing

@testable import PatinaWeb

/// Keeps the requests that it is given, and whether a borrower has read them.
private struct Keeping: AnyThreadHandler {
    struct Asked: Sendable {
        let path: String
        let exchange: Exchange
        let isBorrowed: Bool
    }

    let asked = Monitor<[Asked]>([])

    func accept(_ head: RequestHead) -> Acceptance { .read(bodyLimit: 1_000) }
    func tooLarge(_ head: RequestHead, limit: Int) -> Response { Response(status: 413) }

    func answer(_ request: Request, _ exchange: Exchange) {
        let next = Asked(path: request.head.path, exchange: exchange, isBorrowed: SocketHandoff.reading != nil)
        asked.withLockBroadcasting { $0.append(next) }
    }

    func next() -> Asked { asked.wait { $0.isEmpty ? nil : $0.removeFirst() } }
}

/// A client, and the thread that answers it, in one.
private struct Talk {
    let handler: Keeping
    let client: CInt
    let handoff: SocketHandoff

    func send(_ text: String) { _ = Glibc.send(client, text, text.utf8.count, CInt(MSG_NOSIGNAL)) }
    static func request(_ path: String, _ fields: String = "") -> String { "GET \(path) HTTP/1.1\r\nhost: x\r\n\(fields)\r\n" }

    /// Answers the next request, and gives it once the client has the answer.
    func answer() -> Keeping.Asked {
        let asked = handler.next()
        asked.exchange.respond(status: 200, body: Array("<\(asked.path)>".utf8))
        var (received, byte) = ([UInt8](), UInt8(0))
        while received.last != UInt8(ascii: ">"), recv(client, &byte, 1, 0) == 1 { received.append(byte) }
        precondition(String(decoding: received, as: UTF8.self).hasSuffix("<\(asked.path)>"), "the answer is that of the request")
        return asked
    }

    /// Asks and answers until the thread has the socket: the loop may be at work on it at any one try.
    func borrow() -> Loan {
        while true {
            send(Self.request("/first"))
            _ = answer()
            if let loan = handoff.loan() { return loan }
        }
    }
}

@Suite("lent sockets") struct LentSocketsTests {
    /// Returns the result of `body`, run on a thread with a socket handoff.
    private func talk<Result: Sendable>(_ body: @escaping @Sendable (Talk) -> Result) async throws -> Result {
        let (handler, result) = (Keeping(), OneShot<Result>())
        try await withServer(handler) { address in
            let client = try Sockets.connect(to: address, timeout: .seconds(60))
            defer { close(client) }
            startThread(named: "worker") {
                SocketHandoff.serving { result.complete(body(Talk(handler: handler, client: client, handoff: $0))) }
            }
            _ = await result.wait(atMost: .seconds(120))
        }
        return try #require(result.current, "the thread still waits")
    }

    @Test("lending: the thread reads the next request itself, and the loop again once it has given the socket back")
    func reads() async throws {
        let later = try await talk { talk in
            // A tick of the loop may end a loan before it is used.
            repeat {
                _ = talk.borrow()
                talk.send(Talk.request("/own"))
                talk.handoff.waitAndRead()
            } while !talk.answer().isBorrowed
            talk.handoff.giveBack()
            talk.send(Talk.request("/later"))
            return talk.answer()
        }
        #expect(later.path == "/later" && !later.isBorrowed)
    }

    @Test("lending: a wait ends when the loan is recalled, and with the loop's tick", arguments: [true, false])
    func recalled(isRecalled: Bool) async throws {
        let (hasLoan, asked) = try await talk { talk in
            let loan = talk.borrow()
            if isRecalled { loan.recall() }
            talk.handoff.waitAndRead()
            let hasLoan = talk.handoff.loan() != nil
            talk.send(Talk.request("/later"))
            return (hasLoan, talk.answer())
        }
        #expect(!hasLoan && !asked.isBorrowed)
    }

    @Test("lending: a thread that has retired leaves the socket to the loop, however often it answers")
    func retired() async throws {
        let loans = try await talk { talk -> Int in
            _ = talk.borrow()
            talk.handoff.retire()
            var count = 0
            for _ in 0..<20 * SocketHandoff.streak {
                if talk.handoff.loan() != nil { count += 1 }
                talk.send(Talk.request("/later"))
                _ = talk.answer()
            }
            return count
        }
        #expect(loans == 0)
    }

    @Test("lending: requests that come together are answered in their order, and the last may end the connection")
    func pipelined() async throws {
        let (paths, rest) = try await talk { talk in
            _ = talk.borrow()
            talk.send(Talk.request("/a") + Talk.request("/b") + Talk.request("/c", "connection: close\r\n"))
            talk.handoff.waitAndRead()
            let paths = (0..<3).map { _ in talk.answer().path }
            var byte: UInt8 = 0
            return (paths, recv(talk.client, &byte, 1, 0))
        }
        #expect(paths == ["/a", "/b", "/c"] && rest == 0)
    }

    @Test("lending: a client that hangs up is noticed while the thread works for it")
    func hangsUp() async throws {
        let path = try await talk { talk in
            _ = talk.borrow()
            talk.send(Talk.request("/long"))
            talk.handoff.waitAndRead()
            let (asked, isGone) = (talk.handler.next(), Monitor(false))
            asked.exchange.onGone { isGone.withLockBroadcasting { $0 = true } }
            shutdown(talk.client, CInt(SHUT_WR))
            return isGone.wait { $0 ? asked.path : nil }
        }
        #expect(path == "/long")
    }

    @Test("lending: a handler that is made for the loop alone is never called elsewhere")
    func notLent() async throws {
        let (exchanges, loans) = (Box<[Exchange]>([]), OneShot<Int>())
        try await withServer(HTTP1SessionTests.holding(exchanges)) { address in
            let client = try Sockets.connect(to: address, timeout: .seconds(60))
            defer { close(client) }
            startThread(named: "worker") {
                SocketHandoff.serving { handoff in
                    let request = Talk.request("/")
                    let lent = (0..<20 * SocketHandoff.streak).count { number in
                        _ = send(client, request, request.utf8.count, CInt(MSG_NOSIGNAL))
                        while exchanges.value.count <= number { sched_yield() }
                        exchanges.value[number].respond(status: 204)
                        defer { handoff.giveBack() }
                        return handoff.loan() != nil
                    }
                    loans.complete(lent)
                }
            }
            #expect(await loans.wait() == 0)
        }
    }
}
