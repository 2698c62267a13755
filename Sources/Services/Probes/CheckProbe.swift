import PatinaAccess
import PatinaCore
import PatinaIO
import PatinaStore
import PatinaWeb

/// Runs a health check once. Every run uses a new connection, as a new client would.
struct CheckProbe: Sendable {
    enum Limits {
        /// Redirects that are followed.
        static let redirects = 10
        /// The maximum number of response bytes to read. The status code alone decides the result.
        static let answerBytes = 64 << 20
        /// How often an alias asks again while its target's health is unknown.
        static let aliasPause = Duration.milliseconds(50)
        /// How long a connection to a container must stay open. An engine's proxy accepts it even if the application does not listen.
        static let holdTime = Duration.milliseconds(250)
    }

    private let client = ProbeClient()
    private let backend: any NodeAccess
    private let host: String
    private let catalogue: ServiceCatalogue?

    /// - Parameters:
    ///   - host: the name of this host in the tables.
    ///   - catalogue: has the health that alias checks mirror.
    init(_ backend: any NodeAccess, host: String, catalogue: ServiceCatalogue? = nil) {
        self.catalogue = catalogue
        self.backend = backend
        self.host = host
    }

    /// - Returns: nil for a TTL check, which is not probed.
    func run(_ check: CheckDefinition) async -> CheckResult? {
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
                let endpoints = try await CheckTarget(place).endpoints(nil)
                if check.isOfContainer {
                    try await client.connect(to: endpoints, timeout: check.timeout, holdTime: min(Limits.holdTime, check.timeout / 2))
                } else {
                    try await client.connect(to: endpoints, timeout: check.timeout)
                }
                return CheckResult(.passing, "TCP connect \(place): Success")
            }
        case .ping(let place):
            return await inTime(check, "HTTP/2 ping \(place)") { () throws(HTTPClientError) in
                try await client.ping(try await CheckTarget(place).endpoints(check.tls), timeout: check.timeout)
                return CheckResult(.passing, "HTTP/2 ping \(place): Success")
            }
        case .grpc(let text, let service):
            let title = "gRPC \(text)\(service.isEmpty ? "" : "/\(service)")"
            return await inTime(check, title) { () throws(HTTPClientError) in
                let place = try CheckTarget(text)
                let request = CheckHealthProtocol.request(service, of: check, at: place)
                let answer = try await client.ask(request, of: try await place.endpoints(check.tls), timeout: check.timeout)
                let result = CheckHealthProtocol.result(answer)
                return CheckResult(result.status, "\(title): \(result.output)")
            }
        case .alias(let target, let service):
            return await run(CheckAlias(id: check.id, host: target, service: service, own: host), timeout: check.timeout)
        }
    }

    /// Applies the check's timeout to the whole probe: name resolution, connecting, redirects and reading the response.
    ///
    /// - Parameter body: must stop when its task is cancelled.
    private func inTime(
        _ check: CheckDefinition, _ title: String, _ body: @escaping @Sendable () async throws(HTTPClientError) -> CheckResult
    ) async -> CheckResult {
        let outcome = OneShot<CheckResult>()
        let task = Task {
            do throws(HTTPClientError) {
                outcome.complete(try await body())
            } catch {
                // The HTTP client has the same timeout and may notice it first.
                guard error != .timedOut else { return }
                outcome.complete(CheckResult(.critical, "\(title): \(error)"))
            }
        }
        defer { task.cancel() }
        return await outcome.wait(atMost: check.timeout) ?? CheckResult(.critical, "\(title): no complete response within \(check.timeout)")
    }

    // MARK: HTTP

    private func get(_ check: CheckDefinition, _ first: ProbeRequest, _ title: String) async throws(HTTPClientError) -> CheckResult {
        var request = first
        for _ in 0...Limits.redirects {
            let (place, isSecure) = try request.place()
            let endpoints = try await place.endpoints(isSecure ? check.tls ?? CheckTLS() : nil)
            let answer = try await client.send(request.request, to: endpoints, timeout: check.timeout)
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

    /// Returns the last bytes of the response body. A truncated body is not an error, because the status code has already arrived.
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

    private func run(_ alias: CheckAlias, timeout: Duration) async -> CheckResult {
        let deadline = Instant.now + timeout
        // An agent that serves neither DNS nor the Consul API loads its catalog when SQL first reads it.
        if catalogue?.isLoaded == false {
            let query = Statement("SELECT 1 FROM __patina_services WHERE name = ''")
            _ = try? await backend.sql(for: .anonymous).query(query, timeout: timeout).next()
        }
        repeat {
            if let result = catalogue.flatMap(alias.result) { return result }
        } while await (try? Task.sleep(for: Limits.aliasPause)) != nil && Instant.now < deadline
        return CheckResult(.critical, "the health of the target is unknown, because this host is cut off or has not caught up")
    }
}
