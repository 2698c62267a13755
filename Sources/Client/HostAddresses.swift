import PatinaCore
import PatinaIO
import PatinaWeb

/// The addresses of a named host. Requests that come together ask the system's resolver once, and those of the next seconds not at all.
package final class HostAddresses: Sendable {
    /// How long an answer of the resolver is believed.
    static let lifetime = Duration.seconds(10)
    /// For `current`.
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

    /// Those of names that nobody need be asked for: `localhost` is this host over both protocols, and programs listen on either.
    package static func known(_ name: String, port: UInt16) -> [Address]? {
        guard name.lowercased() == "localhost" else { return nil }
        return [Address(ipv4: 0x7F00_0001, port: port), Address(high: 0, low: 1, port: port)]
    }

    /// Those that a host has now, at least one, in the order in which they are to be tried: no earlier answer is believed. Cancelling the
    /// task ends the wait.
    package static func current(_ name: String, port: UInt16) async throws(HTTPClientError) -> [Address] {
        if let known = known(name, port: port) { return known }
        return try await lookups.addresses(of: name).map { Address(high: $0.high, low: $0.low, port: port) }
    }

    /// At least one. Cancelling the task ends the wait.
    func addresses() async throws(HTTPClientError) -> [Address] {
        let (answer, isNew) = last.withLock { last in
            if let last, last.began.duration(to: .now) < Self.lifetime {
                // A failure is told to those who waited for it, and to nobody else.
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

    /// Asks the resolver, and blocks until it answers.
    func lookUp() throws(HTTPClientError) -> [Address] {
        do throws(HostLookup.Failure) {
            return try HostLookup.addresses(of: name, port: port)
        } catch {
            throw .unreachable(reason: "the name \(name) is not resolved: \(error.reason)")
        }
    }
}
