import Glibc
import PatinaIO
import PatinaJSON
import PatinaLogging
import PatinaProtocol
import PatinaWeb
import TestSupport
import Testing

@testable import PatinaHTTP

let loopback = Address(ipv4: 0x7F00_0001, port: 0)

/// Errors only: what tests provoke on purpose need not be logged.
let quietLog = AgentLog(filter: LogFilter(level: .critical))

/// Runs `body` while a server listens on a port of the system's choice.
func withServer(
    _ backend: ScriptedBackend = ScriptedBackend(), _ configuration: HTTPServer.Configuration = .init(),
    on address: Address = loopback, _ body: (_ url: String) async throws -> Void
) async throws {
    try await withServers(1, backend, configuration, on: address) { urls in try await body(urls[0]) }
}

/// As `withServer`, with so many sockets that belong together.
func withServers(
    _ count: Int, _ backend: ScriptedBackend, _ configuration: HTTPServer.Configuration, on address: Address = loopback,
    _ body: (_ urls: [String]) async throws -> Void
) async throws {
    let first = HTTPServer(configuration, backend: backend, loop: .shared, logger: quietLog.logger(label: "test"))
    let servers = [first] + (1..<count).map { _ in HTTPServer(beside: first, identity: nil) }
    let urls = try servers.map { "http://\(try $0.start(on: address))" }
    do {
        try await body(urls)
    } catch {
        for server in servers { await server.shutdown(grace: .milliseconds(50)) }
        throw error
    }
    for server in servers { await server.shutdown(grace: .milliseconds(50)) }
}

/// A configuration for tests, changed as a test wants.
func configured(_ change: (inout HTTPServer.Configuration) -> Void) -> HTTPServer.Configuration {
    var configuration = HTTPServer.Configuration()
    change(&configuration)
    return configuration
}

enum HTTPMethod: String, Sendable { case get, head, post, put, delete, options }

/// What came back from a server.
struct Answer: Sendable {
    /// The fields of a head; a name may stand for several values.
    struct Headers: Sendable {
        let fields: [HeaderField]
        subscript(name: String) -> [String] { fields.filter { $0.name == name }.map(\.value) }
    }

    var status: Int
    var headers: Headers
    var bytes: [UInt8]
    var text: String { String(decoding: bytes, as: UTF8.self) }
    var lines: [String] { text.split(separator: "\n").map(String.init) }
    var json: JSONValue? { try? JSONValue(json: bytes) }
}

private let client = AsyncHTTPClient()

/// Where a URL of a test leads, and the path that is asked for.
func parts(of url: String) throws -> (address: Address, target: String) {
    let rest = url.dropFirst("http://".count)
    let host = rest.prefix { $0 != "/" }
    return (try #require(Address(String(host))), rest.count > host.count ? String(rest.dropFirst(host.count)) : "/")
}

/// One request over HTTP/1.1. JSON is the content type unless `headers` say otherwise.
func send(
    _ method: HTTPMethod = .post, _ url: String, body: String? = nil, headers: [(String, String)] = [("content-type", "application/json")]
) async throws -> Answer {
    let (address, target) = try parts(of: url)
    let request = ClientRequest(
        method.rawValue.uppercased(), target, fields: headers.map { HeaderField($0.0, $0.1) }, body: body.map { Array($0.utf8) })
    let response = try await client.send(request, to: address, timeout: .seconds(60))
    return Answer(status: response.head.status, headers: .init(fields: response.head.fields), bytes: try await response.collect())
}

/// Bytes to and from a server, without a client that knows HTTP.
final class RawConnection: Sendable {
    private let descriptor: CInt

    fileprivate init(to address: Address) throws { descriptor = try Sockets.connect(to: address, timeout: .seconds(60)) }

    deinit { close(descriptor) }

    func write(_ bytes: some Collection<UInt8>) {
        let bytes = Array(bytes)
        #expect(bytes.withUnsafeBytes { Glibc.send(descriptor, $0.baseAddress, $0.count, CInt(MSG_NOSIGNAL)) } == bytes.count)
    }

    func write(_ text: String) { write(text.utf8) }

    /// The next bytes that come; nil at the end.
    func read() async -> [UInt8]? {
        await withCheckedContinuation { continuation in
            startThread(named: "test-client") { [self] in
                var buffer = [UInt8](repeating: 0, count: 65_536)
                let count = recv(descriptor, &buffer, buffer.count, 0)
                continuation.resume(returning: count > 0 ? Array(buffer[..<count]) : nil)
            }
        }
    }

    /// What comes until `isEnough`, or until the end.
    func text(until isEnough: (String) -> Bool = { _ in false }) async -> String {
        var bytes: [UInt8] = []
        while !isEnough(String(decoding: bytes, as: UTF8.self)), let part = await read() { bytes += part }
        return String(decoding: bytes, as: UTF8.self)
    }
}

func withConnection<Result>(to url: String, _ body: (RawConnection) async throws -> Result) async throws -> Result {
    try await body(try RawConnection(to: try parts(of: url).address))
}
