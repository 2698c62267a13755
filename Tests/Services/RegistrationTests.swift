// Goal: a definition is validated as it was parsed, whatever its source and spelling, and before any of it takes effect.

import PatinaIO
import PatinaJSON
import PatinaLogging
import PatinaProtocol
import PatinaStore
import TestSupport
import Testing

@testable import PatinaDiscovery
@testable import PatinaServices

@Suite struct RegistrationTests {
    private func withRegistry(_ path: String? = nil, _ body: (ServiceRegistry, ScriptedBackend) async throws -> Void) async throws {
        let folder = try Files.makeTemporaryDirectory(prefix: "patina-services-")
        defer { try? Files.remove(folder) }
        var backend = ScriptedBackend()
        backend.onQuery = { (_, _) async throws(StoreError) in ScriptedBackend.rows(columns: []) }
        let node = NodeDiscoveryHost(backend, host: "h", logger: .silent) { _ in }
        let registry = ServiceRegistry(node, host: "h", files: .init(path: path ?? "\(folder)/services"))
        try await body(registry, backend)
        await registry.stop()
    }

    private func parsed(_ json: String) throws -> JSONValue { try JSONValue(json: Array(json.utf8)) }

    static let commands = [
        #""Args":["/bin/true"]"#, #""args":["/bin/true"]"#, #""ARGS":["/bin/true"]"#, #""a_r_g_s":["/bin/true"]"#,
        #""HTTP":"http://127.0.0.1/","args":["/bin/true"]"#, #""args":["/bin/true"],"Args":["/bin/true"]"#,
        #""TTL":"5s","aRgs":["/bin/true"]"#,
    ]

    @Test("registrations: a caller's check runs no program, however the key is spelled", arguments: commands)
    func programs(fields: String) async throws {
        try await withRegistry { registry, backend in
            let check = try CheckDefinition(try parsed("{\"Name\":\"c\",\(fields)}"))
            await #expect { try await registry.register(check) } throws: { "\($0)".hasPrefix("Scripts are disabled") }
            for form in ["\"Check\":{\(fields)}", "\"checks\":[{\(fields)}]"] {
                let service = try ServiceDefinition(try parsed("{\"Name\":\"s\",\(form)}"))
                await #expect { try await registry.register(service, for: .caller) } throws: { "\($0)".hasPrefix("Scripts are disabled") }
            }
            #expect(backend.record.transactions.withLock { $0.isEmpty })
        }
    }

    @Test(
        "registrations: a check that would send anything but a request is refused, for any caller",
        arguments: [
            #""Method":"SET k v\r\nGET""#, #""method":"SET""#, #""Method":"GET /x""#, #""Header":{"x-a":["1\r\nx-b: 2\r\n\r\nPING"]}"#,
            #""Header":{"x-a\r\nb":["1"]}"#, #""Header":{"x a":["1"]}"#, #""header":{"Host":["a\r\nb: c"]}"#,
            #""HTTP":"http://127.0.0.1:1/a\r\nb""#, #""HTTP":"http://127.0.0.1:1\r\n/b""#, #""http":"http://127.0.0.1:1/?a\nb""#,
        ])
    func requests(fields: String) async throws {
        try await withRegistry { registry, backend in
            let json = "{\"Name\":\"c\",\"HTTP\":\"http://127.0.0.1:1/\",\(fields)}"
            let check = try CheckDefinition(try parsed(json))
            await #expect { try await registry.register(check) } throws: { "\($0)".contains("cannot be sent") }
            let service = try ServiceDefinition(try parsed("{\"Name\":\"s\",\"Check\":\(json)}"))
            await #expect { try await registry.register(service, for: .owner) } throws: { "\($0)".contains("cannot be sent") }
            #expect(backend.record.transactions.withLock { $0.isEmpty })
        }
    }

    @Test("registrations: what a URL may have is sent as browsers send it")
    func encoding() throws {
        let request = try ProbeRequest(
            "http://a.example:80/b c/ü?q=1#part", "post", [.init("Host", "x"), .init("Content-Length", "9")], "body")
        let place = try request.place()
        #expect((place.place.host, place.place.port) == ("a.example", 80) && !place.isSecure)
        #expect(request.request.target == "/b%20c/%C3%BC?q=1" && request.request.method == "POST" && request.request.host == "x")
        #expect(request.request.fields.map(\.name) == ["user-agent", "accept"])
        #expect(try ProbeRequest("http://a?x", "GET", [], "").request.target == "/?x")
    }

    @Test("registrations: commands that callers brought in before are taken away at the start")
    func former() async throws {
        let folder = try Files.makeTemporaryDirectory(prefix: "patina-services-")
        defer { try? Files.remove(folder) }
        let path = "\(folder)/services"
        let check = #"{"CheckID":"c","Name":"c","ServiceID":"","Args":["/usr/bin/touch","\#(folder)/ran"],"Interval":"1s"}"#
        let own = #"{"ID":"s","Name":"s","Checks":[{"CheckID":"own","Args":["/bin/true"],"Interval":"1h"}]}"#
        try Files.write(Array("{\"services\":[\(own)],\"checks\":[\(check)]}".utf8), to: path)
        try await withRegistry(path) { registry, backend in
            await registry.start()
            let deletions = backend.record.transactions.withLock { $0.flatMap(\.statements).filter { $0.sql.hasPrefix("DELETE") } }
            #expect(deletions.map(\.parameters) == [.positional([.text("h"), .text("c")])])
            let kept = try ServiceJournal(AgentFile(path)).load()
            #expect(kept.map(\.key) == [.init(kind: .service, id: "s")])
        }
    }
}
