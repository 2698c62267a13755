import PatinaAccess
import PatinaCore
import PatinaIO
import PatinaStore
import PatinaWeb

/// What a check found.
public struct CheckResult: Hashable, Sendable {
    public var status: ServiceHealth
    public var output: String

    public init(_ status: ServiceHealth, _ output: String) {
        self.status = status
        self.output = output
    }
}

/// Looks once whether something works, as those see it who come new.
struct CheckProbe: Sendable {
    enum Limits {
        /// Redirects that are followed.
        static let redirects = 10
        /// Bytes of an answer that are read; by then the status has said what there is to say.
        static let answerBytes = 64 << 20
    }

    private let client = ProbeClient()
    private let backend: any NodeAccess
    private let host: String

    /// - Parameters:
    ///   - backend: knows the checks that aliases look at.
    ///   - host: the name of this host in the tables.
    init(_ backend: any NodeAccess, host: String) {
        self.backend = backend
        self.host = host
    }

    /// - Returns: nil for a check that is not looked for.
    func look(_ check: CheckDefinition) async -> CheckResult? {
        switch check.probe {
        case .heartbeat: return nil
        case .script(let words):
            return await withCheckedContinuation { continuation in
                startThread(named: "patina-check") {
                    continuation.resume(returning: CheckScript.run(words, limit: check.timeout, outputLimit: check.outputLimit))
                }
            }
        case .http(let url, let method, let fields, let body):
            return await inTime(check, "\(method) \(URLParts.withoutPassword(url))") { () throws(HTTPClientError) in
                try await get(check, try ProbeRequest(url, method, fields, body), "HTTP \(method) \(URLParts.withoutPassword(url))")
            }
        case .tcp(let place):
            return await inTime(check, "dial tcp \(place)") { () throws(HTTPClientError) in
                try await client.connect(to: try await CheckPlace(place).endpoints(nil), patience: check.timeout)
                return CheckResult(.passing, "TCP connect \(place): Success")
            }
        case .ping(let place):
            return await inTime(check, "HTTP/2 ping \(place)") { () throws(HTTPClientError) in
                try await client.ping(try await CheckPlace(place).endpoints(check.tls), patience: check.timeout)
                return CheckResult(.passing, "HTTP/2 ping \(place): Success")
            }
        case .grpc(let text, let service):
            let title = "gRPC \(text)\(service.isEmpty ? "" : "/\(service)")"
            return await inTime(check, title) { () throws(HTTPClientError) in
                let place = try CheckPlace(text)
                let request = CheckHealthProtocol.request(service, host: place.authority, patience: check.timeout)
                let answer = try await client.ask(request, of: try await place.endpoints(check.tls), patience: check.timeout)
                let result = CheckHealthProtocol.result(answer)
                return CheckResult(result.status, "\(title): \(result.output)")
            }
        case .alias(let host, let service): return await look(CheckAlias(host: host, service: service), check)
        }
    }

    /// Ends what takes longer than the check may, all of it together: names, addresses, redirects, and the last byte of the answer.
    ///
    /// - Parameter body: gives up when its task is cancelled.
    private func inTime(
        _ check: CheckDefinition, _ title: String, _ body: @escaping @Sendable () async throws(HTTPClientError) -> CheckResult
    ) async -> CheckResult {
        let outcome = OneShot<CheckResult>()
        let task = Task {
            do throws(HTTPClientError) {
                outcome.complete(try await body())
            } catch {
                // The client's own time-out is the same one, and may be noticed first.
                guard error != .timedOut else { return }
                outcome.complete(CheckResult(.critical, "\(title): \(error)"))
            }
        }
        defer { task.cancel() }
        return await outcome.wait(atMost: check.timeout) ?? CheckResult(.critical, "\(title): no whole answer within \(check.timeout)")
    }

    // MARK: HTTP

    private func get(_ check: CheckDefinition, _ first: ProbeRequest, _ title: String) async throws(HTTPClientError) -> CheckResult {
        var request = first
        for _ in 0...Limits.redirects {
            let (place, isSecure) = try request.place()
            let endpoints = try await place.endpoints(isSecure ? check.tls ?? CheckTLS() : nil)
            let answer = try await client.send(request.request, to: endpoints, patience: check.timeout)
            if check.followsRedirects, let next = try request.following(answer.head) {
                request = next
                continue
            }
            let status = answer.head.status
            let health: ServiceHealth = 200...299 ~= status ? .passing : status == 429 ? .warning : .critical
            return CheckResult(health, "\(title): \(status) Output: \(try await end(of: answer, check.outputLimit))")
        }
        return CheckResult(.critical, "\(title): more than \(Limits.redirects) redirects")
    }

    /// The last bytes of an answer. One that breaks off has said how things are all the same.
    private func end(of answer: AsyncResponse, _ limit: Int) async throws(HTTPClientError) -> String {
        var end: [UInt8] = []
        var count = 0
        do throws(HTTPClientError) {
            while count < Limits.answerBytes, let part = try await answer.next() {
                count += part.count
                end = part.count < limit ? Array((end + part).suffix(limit)) : Array(part.suffix(limit))
            }
        } catch {
            switch error {
            case .timedOut, .cancelled: throw error
            case .cutOff, .malformed, .refused, .tooLong, .unreachable, .unsendable: break
            }
        }
        return String(decoding: end, as: UTF8.self)
    }

    // MARK: Aliases

    private func look(_ alias: CheckAlias, _ check: CheckDefinition) async -> CheckResult {
        do throws(StoreError) {
            let question = alias.question(own: host, id: check.id)
            do throws(StoreError) {
                return alias.result(try await rows(question, check), own: host)
            } catch {
                // A schema file may have some of them.
                guard ServiceTables.isMissing(error) else { throw error }
                _ = try await ServiceTables.provide(backend)
                return alias.result(try await rows(question, check), own: host)
            }
        } catch {
            return CheckResult(.critical, "the tables cannot be read: \(error)")
        }
    }

    private func rows(_ question: Statement, _ check: CheckDefinition) async throws(StoreError) -> [[Value]] {
        let batches = try await backend.sql(for: .anonymous).query(question, timeout: check.timeout)
        var rows: [[Value]] = []
        while let batch = try await batches.next() { rows += batch }
        return rows
    }
}
