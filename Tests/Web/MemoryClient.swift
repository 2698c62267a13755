// Goal: a whole connection without a socket: tests give bytes and see bytes.

import Glibc
import Synchronization

@testable import PatinaWeb

/// Answers requests with a closure, and takes bodies up to a limit.
struct ScriptedHandler: WebHandler {
    var bodyLimit = 1_000
    var refuse: @Sendable (RequestHead) -> Response? = { _ in nil }
    /// By default the answer repeats the request's method, path and body.
    var answer: @Sendable (Request, Exchange) -> Void = { request, exchange in
        exchange.respond(status: 200, body: Array("\(request.head.methodName) \(request.head.path) ".utf8) + request.body)
    }

    func accept(_ head: RequestHead) -> Acceptance { refuse(head).map { .refuse($0) } ?? .read(bodyLimit: bodyLimit) }

    func tooLarge(_ head: RequestHead, limit: Int) -> Response { Response(status: 413, body: Array("more than \(limit)".utf8)) }

    func answer(_ request: Request, _ exchange: Exchange) { answer(request, exchange) }
}

/// What the server writes to.
private final class Pipe: ByteTransport {
    struct State {
        var received: [UInt8] = []
        /// Bytes that are taken before the client has to read.
        var room = Int.max
        var isGone = false
        var isWoken = false
    }

    let state = Mutex(State())

    func send(_ vectors: UnsafeBufferPointer<iovec>) -> Int {
        state.withLock { state in
            guard !state.isGone else { return -1 }
            var count = 0
            for vector in vectors {
                let taken = min(vector.iov_len, state.room)
                state.received += UnsafeRawBufferPointer(start: vector.iov_base, count: taken)
                state.room -= taken
                count += taken
            }
            return count
        }
    }

    func wake() { state.withLock { $0.isWoken = true } }
}

/// The client's end of a `WebConnection` in memory. Its test takes the part of the loop as well.
final class MemoryClient {
    private let pipe = Pipe()
    private let connection: WebConnection
    private(set) var demand = WebConnection.ConnectionDemand()
    let budget: BodyBudget

    /// - Parameter date: nil: answers say nothing of the time.
    init(
        _ handler: any WebHandler = ScriptedHandler(), limits: WebLimits = WebLimits(), budget: BodyBudget? = nil, date: DateHeader? = nil
    ) {
        self.budget = budget ?? BodyBudget(limit: limits.bodiesBytes)
        connection = WebConnection(limits: limits, handler: handler, budget: self.budget, transport: pipe, date: date)
    }

    deinit { connection.close() }

    func send(_ bytes: [UInt8]) {
        bytes.withUnsafeBytes { demand = connection.receive($0) }
        turn()
    }

    func send(_ text: String) { send(Array(text.utf8)) }

    /// Does what the loop does once it was woken.
    func turn() {
        while pipe.state.withLock({ state in
            defer { state.isWoken = false }
            return state.isWoken
        }) { demand = connection.resume() }
    }

    func pass(_ duration: Duration) { demand = connection.tick(duration) }
    func drain(isFinal: Bool) { demand = connection.drain(isFinal: isFinal) }

    /// The socket takes so many bytes from now on.
    func setRoom(_ room: Int) {
        pipe.state.withLock { $0.room = room }
        if demand.wantsWrite { demand = connection.resume(isWritable: true) }
        turn()
    }

    func leave() {
        pipe.state.withLock { $0.isGone = true }
        connection.close()
    }

    /// What came since the last call.
    func takeBytes() -> [UInt8] {
        pipe.state.withLock { state in
            defer { state.received = [] }
            return state.received
        }
    }

    func takeText() -> String { String(decoding: takeBytes(), as: UTF8.self) }
}

/// A value that closures on other threads write and a test reads.
final class Box<Value: Sendable>: Sendable {
    private let mutex: Mutex<Value>
    init(_ value: Value) { mutex = Mutex(value) }
    var value: Value { mutex.withLock { $0 } }
    func change<Result: Sendable>(_ body: (inout Value) -> Result) -> Result { mutex.withLock { body(&$0) } }
    func set(_ value: Value) { mutex.withLock { $0 = value } }
}
