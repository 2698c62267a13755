import PatinaIO
import PatinaLogging
import PatinaProtocol
import PatinaTrust

/// The enrollment client of a process without a node. Its socket accepts no connections.
package enum EnrollmentClient {
    /// The number of a host name's addresses that are tried.
    static let addressLimit = 8

    /// Sends one request without a certificate, and returns the response. The addresses of a host name are tried in turn, until one of
    /// them gets the request.
    ///
    /// - Parameters:
    ///   - target: a host name or an IP address with an optional port, as in `gossip.bootstrap`.
    ///   - rejection: returns why the server's chain is refused, or nil to accept it. The request is sent only after it has accepted. It
    ///     must not block.
    package static func send(
        _ request: [UInt8], to target: String, timeout: Duration = .seconds(5),
        rejection: @escaping @Sendable (CertificateChain) -> String?
    ) async throws(EnrollmentError) -> EnrollmentResponse {
        let deadline = Instant.now + timeout
        let addresses = try await resolve(target, timeout: timeout).prefix(addressLimit)
        var failure = EnrollmentError.unreachable("\(target) has no address")
        for (index, address) in addresses.enumerated() {
            let remaining = max(deadline - .now, .milliseconds(100))
            do throws(EnrollmentError) {
                return try await send(request, to: address, (remaining / (addresses.count - index), remaining), rejection)
            } catch {
                if case .failed = error { throw error }
                // A refusal says more than silence.
                if case .unreachable = failure { failure = error }
            }
        }
        throw failure
    }

    /// Sends one request with a member's certificate, to a server that must have one from `roots`.
    ///
    /// - Parameter files: content by path, which is used instead of the files of `security`.
    package static func send(
        _ request: [UInt8], to address: Address, as security: QUICSecurity, files: [String: [UInt8]], roots: [UInt8], timeout: Duration
    ) async throws(EnrollmentError) -> EnrollmentResponse {
        try await send(request, to: address, (timeout, timeout), security: security, files: files) { $0.rejectionAsServer(roots: roots) }
    }

    private static func send(
        _ request: [UInt8], to address: Address, _ timeouts: (handshake: Duration, total: Duration),
        security: QUICSecurity = .plaintext, files: [String: [UInt8]] = [:],
        _ rejection: @escaping @Sendable (CertificateChain) -> String?
    ) async throws(EnrollmentError) -> EnrollmentResponse {
        let any = address.ipv4 == nil ? Address(high: 0, low: 0, port: 0) : Address(ipv4: 0, port: 0)
        var configuration = QUICConfiguration(bind: any, security: security)
        configuration.replacedFiles = files
        configuration.acceptsConnections = false
        configuration.connectTimeout = min(max(timeouts.handshake, .milliseconds(100)), EnrollmentLimits.lifetime)
        let endpoint: QUICEndpoint
        do {
            endpoint = try await QUICEndpoint.bind(configuration, on: .shared, listener: { _ in }, logger: .silent)
        } catch {
            throw .unreachable("cannot reach \(address): \(error)")
        }
        let outcome: Result<EnrollmentResponse, EnrollmentError>
        do throws(EnrollmentError) {
            outcome = .success(try await endpoint.enroll(request, at: address, timeout: timeouts.total, rejection: rejection))
        } catch {
            outcome = .failure(error)
        }
        // The close frees the server's slot, so it must be sent before the process can exit.
        _ = try? await endpoint.loop.submit { endpoint.shutdown() }.wait()
        return try outcome.get()
    }

    private static func resolve(_ target: String, timeout: Duration) async throws(EnrollmentError) -> [Address] {
        let entry: BootstrapEntry
        do throws(RuntimeError) { entry = try BootstrapEntry(target) } catch {
            guard case .bootstrap(_, let reason) = error else { throw .unreachable(error.description) }
            throw .unreachable("\"\(target)\" is not an address: \(reason)")
        }
        if case .address(let address) = entry { return [address] }
        let result = OneShot<BootstrapResolver.Resolution>()
        startThread(named: "patina-resolve") {
            result.complete(BootstrapResolver(entries: [entry], own: Address(ipv4: 0, port: 0), isIPv4Only: false).resolve())
        }
        guard let resolution = await result.wait(atMost: timeout) else { throw .unreachable("resolving \(target) timed out") }
        if let failure = resolution.failures.first { throw .unreachable("cannot resolve \(failure.host): \(failure.reason)") }
        // IPv4 first, because an agent that is bound to 0.0.0.0 does not respond at its host's IPv6 addresses.
        return resolution.addresses.filter { $0.ipv4 != nil } + resolution.addresses.filter { $0.ipv4 == nil }
    }
}
