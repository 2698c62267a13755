import PatinaClient
import PatinaCore
import PatinaIO
import PatinaWeb

/// Sends export requests. Each uses a new connection, and so follows changes of the collector's address and of the certificate files.
struct CollectorClient: Sendable {
    private static let grpcMethod = "/opentelemetry.proto.collector.trace.v1.TraceService/Export"
    private static let responseBytes = 1 << 20

    private let settings: ExportSettings
    private let userAgent: String
    private let client = ProbeClient(loop: .shared, takesOldServers: false)

    init(_ settings: ExportSettings, userAgent: String) { (self.settings, self.userAgent) = (settings, userAgent) }

    /// Returns within the configured timeout.
    func send(_ message: [UInt8]) async -> ExportOutcome {
        let (outcome, byHeaders) = (OneShot<ExportOutcome>(), OneShot<ExportOutcome>())
        let attempt = Task {
            do { outcome.complete(try await exchange(message, byHeaders)) } catch { outcome.complete(.retry(reason: "\(error)")) }
        }
        defer { attempt.cancel() }
        return await outcome.wait(atMost: settings.timeout) ?? byHeaders.current ?? .retry(reason: HTTPClientError.timedOut.description)
    }

    /// - Parameter byHeaders: receives the outcome that applies if the body of the response does not arrive in time.
    private func exchange(_ message: [UInt8], _ byHeaders: OneShot<ExportOutcome>) async throws -> ExportOutcome {
        switch settings.wireProtocol {
        case .grpc:
            let prefix: [UInt8] = [0] + withUnsafeBytes(of: UInt32(message.count).bigEndian) { Array($0) }
            var request = request(Self.grpcMethod, "application/grpc", body: prefix + message)
            request.fields += [HeaderField("te", "trailers"), HeaderField("grpc-timeout", "\(settings.timeout.milliseconds)m")]
            return ExportOutcome(grpc: try await client.ask(request, of: endpoints(), timeout: settings.timeout))
        case .http:
            let request = request(settings.url.path, "application/x-protobuf", body: message)
            let response = try await client.send(request, to: endpoints(), timeout: settings.timeout)
            // The status decides, because sending an accepted batch again would duplicate its spans.
            byHeaders.complete(ExportOutcome(http: response.head, body: []))
            let body = (try? await response.collect(limit: Self.responseBytes)) ?? []
            return ExportOutcome(http: response.head, body: body[...])
        }
    }

    private func request(_ path: String, _ contentType: String, body: [UInt8]) -> ClientRequest {
        let own = [HeaderField("content-type", contentType), HeaderField("user-agent", userAgent)]
        let configured = settings.headers.filter { field in !own.contains { $0.name == field.name } }
        var request = ClientRequest("POST", path, fields: own + configured, body: body)
        request.host = settings.url.authority
        return request
    }

    private func endpoints() async throws -> [WebEndpoint] {
        let url = settings.url
        let addresses = try await HostAddresses.current(url.host, port: url.port)
        guard url.isSecure else { return addresses.map { .plain($0) } }
        let trust: ServerTrust = try await withCheckedThrowingContinuation { loaded in
            startThread(named: "patina-traces") {
                loaded.resume(with: Result { try ServerTrust(name: url.host, ca: settings.caFile, client: settings.clientFiles) })
            }
        }
        return addresses.map { .secure($0, trust) }
    }
}
