import PatinaCore
import PatinaIO
import PatinaWeb

/// Resolves one host name and caches the result briefly. Concurrent requests share one lookup.
package final class HostAddresses: Sendable {
    /// How long a result is cached.
    static let lifetime = Duration.seconds(10)
    /// The thread pool that `current` uses for lookups.
    private static let lookups = NameLookups { (name) throws(HTTPClientError) in try HostAddresses(of: name, port: 0).lookUp() }

    private struct Question: Sendable {
        let answer = OneShot<Result<[Address], HTTPClientError>>()
        let began = ContinuousClock.now
    }

    private let name: String
    private let port: UInt16
    private let last = Monitor<Question?>(nil)

    init(of name: String, port: UInt16) {
        self.name = name
        self.port = port
    }

    /// The addresses of names that need no lookup. `localhost` gives both IPv4 and IPv6, because a server may listen on either.
    package static func known(_ name: String, port: UInt16) -> [Address]? {
        guard name.lowercased() == "localhost" else { return nil }
        return [Address(ipv4: 0x7F00_0001, port: port), Address(high: 0, low: 1, port: port)]
    }

    /// Resolves a name without the cache. Returns at least one address, in the order to try. Cancelling the task ends the wait.
    package static func current(_ name: String, port: UInt16) async throws(HTTPClientError) -> [Address] {
        if let known = known(name, port: port) { return known }
        return try await lookups.addresses(of: name).map { Address(high: $0.high, low: $0.low, port: port) }
    }

    /// Returns at least one address. Cancelling the task ends the wait.
    func addresses() async throws(HTTPClientError) -> [Address] {
        let (answer, isNew) = last.withLock { last in
            if let last, last.began.duration(to: .now) < Self.lifetime {
                // Failures are not cached.
                if case .failure = last.answer.current {} else { return (last.answer, false) }
            }
            let question = Question()
            last = question
            return (question.answer, true)
        }
        if isNew {
            startThread(named: "patina-resolver") { [self] in
                do throws(HTTPClientError) { answer.complete(.success(try lookUp())) } catch { answer.complete(.failure(error)) }
            }
        }
        guard let result = await answer.wait() else { throw .cancelled }
        return try result.get()
    }

    /// Calls the system resolver and blocks until it returns.
    func lookUp() throws(HTTPClientError) -> [Address] {
        do throws(HostLookup.Failure) {
            return try HostLookup.addresses(of: name, port: port)
        } catch {
            throw .unreachable(reason: "cannot resolve \(name): \(error.reason)")
        }
    }
}
