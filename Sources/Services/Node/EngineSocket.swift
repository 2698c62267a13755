import PatinaCore
import PatinaIO
import PatinaWeb

/// Where Docker or Podman serves its API.
package struct EngineSocket: Hashable, Sendable {
    package static let forms = "the absolute path of a socket, such as /var/run/docker.sock, or tcp://IP:PORT"

    fileprivate let endpoint: WebEndpoint

    /// Accepts a path, and the `unix://` and `tcp://` forms of `DOCKER_HOST`.
    package init?(_ text: String) {
        let path = String(text.trimmingPrefix("unix://"))
        if path.hasPrefix("/"), SocketAddress(unixPath: path) != nil {
            endpoint = .unix(path: path)
        } else if text.hasPrefix("tcp://"), let address = Address(String(text.trimmingPrefix("tcp://"))), address.port != 0 {
            endpoint = .plain(address)
        } else {
            return nil
        }
    }
}

/// Reads a container engine over HTTP.
package struct EngineClient: ContainerEngine {
    private enum Limits {
        static let timeout = Duration.seconds(15)
        static let responseBytes = 16 << 20
        static let eventBytes = 1 << 20
        /// A quiet stream is opened again after this time, in case its connection has died unnoticed.
        static let silence = Duration.seconds(300)
    }

    private let client = AsyncHTTPClient()
    private let endpoint: WebEndpoint

    package init(_ socket: EngineSocket) { endpoint = socket.endpoint }

    package func get(_ target: String) async throws(ContainerError) -> (status: Int, body: [UInt8]) {
        do throws(HTTPClientError) {
            let response = try await client.send(request(target), to: endpoint, timeout: Limits.timeout, coversBody: true)
            return (response.head.status, try await response.collect(limit: Limits.responseBytes))
        } catch {
            throw ContainerError("\(error) (\(endpoint))")
        }
    }

    package func stream(_ target: String) async throws(ContainerError) -> @Sendable () async -> [UInt8]? {
        let response: AsyncResponse
        do throws(HTTPClientError) {
            response = try await client.send(request(target), to: endpoint, timeout: Limits.silence, connectTimeout: Limits.timeout)
        } catch {
            // Some releases of Podman send the head only with the first event.
            guard error == .timedOut else { throw ContainerError("\(error) (\(endpoint))") }
            return { nil }
        }
        guard response.head.status == 200 else { throw ContainerError("HTTP status \(response.head.status)") }
        response.limitSilence(to: Limits.silence)
        return { try? await response.nextLine(limit: Limits.eventBytes) }
    }

    private func request(_ target: String) -> ClientRequest {
        var request = ClientRequest("GET", target)
        // A request on a reused connection fails if the engine or a proxy is just closing it as idle.
        request.isAlone = true
        return request
    }
}
