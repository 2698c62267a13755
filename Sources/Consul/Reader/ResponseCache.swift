import PatinaCore
import Synchronization

/// Caches response bodies by catalog index, because most clients send the same queries.
final class ResponseCache: Sendable {
    /// The maximum number of remembered request paths.
    private static let pathLimit = 4_096

    private struct Contents {
        var bodies: BytewiseDictionary<(index: UInt64, body: [UInt8])> = [:]
        var bytes = 0
        var paths: BytewiseSet = []
    }

    private let byteLimit: Int
    private let contents = Mutex(Contents())

    /// - Parameter limit: the cache's size in bytes. It is cleared when it exceeds that.
    init(limit: Int) { byteLimit = limit }

    /// - Parameter signature: everything that the body depends on.
    func body(_ signature: String, asOf index: UInt64) -> [UInt8]? {
        contents.withLock { contents in
            guard let known = contents.bodies[signature], known.index == index else { return nil }
            return known.body
        }
    }

    func keep(_ body: [UInt8], _ signature: String, asOf index: UInt64) {
        contents.withLock { contents in
            if let old = contents.bodies[signature] { contents.bytes -= old.body.count + signature.utf8.count }
            contents.bytes += body.count + signature.utf8.count
            if contents.bytes > byteLimit {
                contents.bodies = [:]
                contents.bytes = body.count + signature.utf8.count
            }
            contents.bodies[signature] = (index, body)
        }
    }

    /// Records a request for a path, and returns whether it had been requested before.
    func notice(_ path: String) -> Bool {
        contents.withLock { contents in
            if contents.paths.count >= Self.pathLimit { contents.paths = [] }
            return !contents.paths.insert(path).inserted
        }
    }
}
