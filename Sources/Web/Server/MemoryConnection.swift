import Glibc

/// An in-memory connection, for measuring the cost of a request without system calls. The handler must respond synchronously.
package final class MemoryConnection {
    /// `Sendable` is unchecked because only one thread uses it.
    private final class Transport: ByteTransport, @unchecked Sendable {
        var taken: [UInt8] = []

        func send(_ vectors: UnsafeBufferPointer<iovec>) -> Int {
            for vector in vectors { taken.append(contentsOf: UnsafeRawBufferPointer(start: vector.iov_base, count: vector.iov_len)) }
            return vectors.reduce(0) { $0 + $1.iov_len }
        }

        func wake() {}
    }

    private let transport = Transport()
    private let connection: WebConnection

    package init(_ handler: any WebHandler, limits: WebLimits = WebLimits()) {
        connection = WebConnection(limits: limits, handler: handler, budget: BodyBudget(limit: limits.bodiesBytes), transport: transport)
    }

    deinit { connection.close() }

    /// The bytes sent to the client since its last input.
    package var answer: [UInt8] {
        get { transport.taken }
        set { transport.taken = newValue }
    }

    /// Delivers bytes from the client.
    package func receive(_ bytes: [UInt8]) {
        transport.taken.removeAll(keepingCapacity: true)
        _ = bytes.withUnsafeBytes { connection.receive($0) }
    }
}
