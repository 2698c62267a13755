import Foundation
import Testing

@testable import PatinaWeb

/// Certificates in their own directory, made by OpenSSL: a CA, and what it has signed for a server and for a client.
final class TestCertificates: Sendable {
    let directory: String

    init() async throws {
        directory = FileManager.default.temporaryDirectory.appendingPathComponent("web-tls-\(UUID().uuidString)").path
        try FileManager.default.createDirectory(atPath: directory, withIntermediateDirectories: true)
        try await openssl(Self.request + ["-x509", "-subj", "/CN=authority", "-keyout", path("ca.key"), "-out", path("ca.pem")])
        try await issue("server")
        try await issue("client")
    }

    deinit { try? FileManager.default.removeItem(atPath: directory) }

    private static let request = ["req", "-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:P-256", "-nodes", "-days", "2"]

    func path(_ name: String) -> String { "\(directory)/\(name)" }

    /// Writes `name.pem` and `name.key`, in place of what they had. The name stands in the certificate.
    ///
    /// - Parameter purpose: `serverAuth` or `clientAuth`; nil: the certificate is good for everything.
    func issue(_ name: String, as file: String? = nil, purpose: String? = nil) async throws {
        let file = file ?? name
        try await openssl(
            Self.request + [
                "-x509", "-CA", path("ca.pem"), "-CAkey", path("ca.key"), "-subj", "/CN=\(name)", "-addext",
                "subjectAltName=IP:127.0.0.1,DNS:localhost", "-addext", "basicConstraints=critical,CA:FALSE", "-keyout",
                path("\(file).key"),
                "-out", path("\(file).pem"),
            ] + (purpose.map { ["-addext", "extendedKeyUsage=\($0)"] } ?? []))
    }

    private func openssl(_ arguments: [String]) async throws {
        let process = Process()
        process.executableURL = URL(fileURLWithPath: "/usr/bin/env")
        process.arguments = ["openssl"] + arguments
        process.standardError = FileHandle.nullDevice
        let ended = AsyncStream<Int32> { ended in
            process.terminationHandler = {
                ended.yield($0.terminationStatus)
                ended.finish()
            }
        }
        try process.run()
        for await status in ended { try #require(status == 0, "openssl \(arguments.joined(separator: " "))") }
    }

    func files(_ name: String) -> TLSKeyFiles { TLSKeyFiles(certificate: path("\(name).pem"), key: path("\(name).key")) }

    func identity(ca: Bool = false, demandsClients: Bool = false) throws -> ServerIdentity {
        try ServerIdentity(.init(server: files("server"), ca: ca ? path("ca.pem") : nil, demandsClients: demandsClients))
    }

    func trust(name: String = "127.0.0.1", client: String? = nil) throws -> ServerTrust {
        try ServerTrust(name: name, ca: path("ca.pem"), client: client.map(files))
    }
}
