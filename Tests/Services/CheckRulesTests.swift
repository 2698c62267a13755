// Goal: what a check sends and how it reads what comes, without any server.

import PatinaJSON
import PatinaProtocol
import Testing

@testable import PatinaDiscovery
@testable import PatinaServices
@testable import PatinaWeb

@Suite struct CheckRulesTests {
    /// The examples of RFC 3986, section 5.4.1, that concern paths.
    @Test(
        "links: where they lead",
        arguments: [
            ("g", "/b/c/g"), ("./g", "/b/c/g"), ("g/", "/b/c/g/"), ("/g", "/g"), ("?y", "/b/c/d;p?y"), ("g?y", "/b/c/g?y"),
            ("#s", "/b/c/d;p?q"), ("g#s", "/b/c/g"), ("", "/b/c/d;p?q"), (".", "/b/c/"), ("./", "/b/c/"), ("..", "/b/"), ("../", "/b/"),
            ("../g", "/b/g"), ("../..", "/"), ("../../g", "/g"), ("../../../g", "/g"),
        ])
    func links(link: String, target: String) {
        let base = URLParts("http://u:p@a:80/b/c/d;p?q")
        let found = base.resolving(link)
        #expect(found.target == target && found.place == "a:80" && found.scheme == "http" && found.user == "u:p")
    }

    @Test("links: to other hosts, which get no secret")
    func otherHosts() throws {
        let first = try ProbeRequest("http://u:p@a:80/x", "PUT", [.init("Cookie", "1"), .init("X-A", "2")], "text")
        func next(_ status: Int, _ location: String) throws -> ProbeRequest {
            try #require(try first.following(ClientResponseHead(status: status, fields: [HeaderField("location", location)])))
        }
        let other = try next(307, "//b/y")
        #expect(other.request.host == "b" && other.request.method == "PUT" && other.request.body == Array("text".utf8))
        #expect(other.request.fields.map(\.name) == ["x-a", "user-agent", "accept"])
        let secure = try next(301, "https://a/y")
        let place = try secure.place()
        #expect((place.place.host, place.place.port) == ("a", 443) && place.isSecure)
        #expect(secure.request.method == "GET" && secure.request.body == nil)
        #expect(try first.following(ClientResponseHead(status: 304, fields: [HeaderField("location", "/")])) == nil)
        #expect(throws: HTTPClientError.self) { try next(302, "ftp://a/").place() }
    }

    @Test("URLs: whatever the marks in one, a request is sent that is one, or none")
    func anyURL() {
        let letters = Array("a:/?#@[].".unicodeScalars)
        let base = URLParts("http://u:p@a:80/b/c")
        var faults: [String] = []
        for number in 0..<letters.count * letters.count * letters.count * letters.count {
            var (rest, text) = (number, "")
            for _ in 0..<4 {
                text.unicodeScalars.append(letters[rest % letters.count])
                rest /= letters.count
            }
            for parts in [URLParts("http://" + text), URLParts(text), base.resolving(text)] {
                if !parts.target.hasPrefix("/") || parts.target.contains("#") { faults.append("\(text): \(parts)") }
            }
            let shown = URLParts.withoutPassword("http://secret" + text)
            if URLParts("http://secret" + text).user != nil, !shown.contains("xxxxx@") { faults.append("\(text): \(shown)") }
            if let place = try? CheckTarget(text, port: 80), place.host.isEmpty || place.port == 0 {
                faults.append("\(text): \(place)")
            }
        }
        #expect(faults.isEmpty, "\(faults.prefix(5))")
    }

    @Test("URLs: who reads what a check says learns no secret")
    func secrets() {
        let texts = [
            ("http://a:b@c:1/d@e", "http://a:xxxxx@c:1/d@e"), ("https://token@c", "https://xxxxx@c"), ("http://c/a:b@d", "http://c/a:b@d"),
        ]
        for (text, shown) in texts { #expect(URLParts.withoutPassword(text) == shown) }
    }

    @Test("definitions: what the kinds of checks ask for")
    func kinds() throws {
        func check(_ json: String) throws -> CheckDefinition {
            try CheckDefinition(try JSONValue(json: Array("{\"Name\":\"c\",\(json)}".utf8)))
        }
        let script = try check(#""Args":["/bin/true"]"#)
        #expect(script.timeout == .seconds(30) && script.tls == nil && script.outputLimit == 4_096)
        let grpc = try check(#""GRPC":"a:1/b.C/d","TLSServerName":"x","OutputMaxSize":10"#)
        #expect(grpc.probe == .grpc("a:1", service: "b.C/d") && grpc.tls == nil && grpc.timeout == .seconds(10) && grpc.outputLimit == 10)
        #expect(try check(#""GRPC":"a:1","GRPCUseTLS":true,"TLSSkipVerify":true"#).tls == CheckTLS(isVerified: false))
        #expect(try check(#""HTTP":"https://a/","TLSServerName":"x""#).tls == CheckTLS(serverName: "x"))
        #expect(try check(#""H2PING":"a:1""#).tls == CheckTLS())
        #expect(try check(#""h2ping":"a:1","h2ping_use_tls":false"#).tls == nil)
        #expect(try check(#""AliasNode":"n","AliasService":"s""#).probe == .alias(host: "n", service: "s"))
        #expect(try check(#""AliasService":"s""#).interval == .seconds(1))
    }

    @Test(
        "gRPC: with TLS, the server name is the authority",
        arguments: [
            (#""GRPCUseTLS":true,"TLSServerName":"api.test""#, "api.test"), (#""GRPCUseTLS":true"#, "10.0.0.1:7005"),
            (#""TLSServerName":"api.test""#, "10.0.0.1:7005"),
        ])
    func grpcAuthority(fields: String, authority: String) throws {
        let definition = try CheckDefinition(try JSONValue(json: Array(#"{"Name":"c","GRPC":"10.0.0.1:7005",\#(fields)}"#.utf8)))
        let request = CheckHealthProtocol.request("", of: definition, at: try CheckTarget("10.0.0.1:7005"))
        #expect(request.host == authority)
    }

    @Test("gRPC: the call, and what its answers mean")
    func grpc() {
        let request = CheckHealthProtocol.request("ab", host: "a:1", timeout: .seconds(2))
        #expect(request.body == [0, 0, 0, 0, 4, 0x0A, 2, 0x61, 0x62])
        #expect(request.fields.contains(HeaderField("grpc-timeout", "2000m")))
        #expect(CheckHealthProtocol.request("", host: "a:1", timeout: .seconds(2)).body == [0, 0, 0, 0, 0])
        func status(_ body: [UInt8], _ code: String? = "0", status: Int = 200) -> ServiceHealth {
            let fields = code.map { [HeaderField("grpc-status", $0)] } ?? []
            return CheckHealthProtocol.result(HTTP2Response(status: status, fields: fields, body: body)).status
        }
        #expect(status([0, 0, 0, 0, 2, 8, 1]) == .passing)
        for answer in [[0, 0, 0, 0, 2, 8, 2], [0, 0, 0, 0, 0], [], [0, 0, 0, 0, 2, 8]] as [[UInt8]] { #expect(status(answer) == .critical) }
        #expect(status([0, 0, 0, 0, 2, 8, 1], "12") == .critical && status([0, 0, 0, 0, 2, 8, 1], nil) == .critical)
        #expect(status([0, 0, 0, 0, 2, 8, 1], status: 404) == .critical)
    }

    @Test("checks: those that begin together are soon spread over their interval")
    func rhythm() {
        var random = Random(seed: 1)
        var looks: [Duration] = []
        for _ in 0..<1_000 {
            var rhythm = CheckSchedule(every: .seconds(10), among: 1_000, seed: random.next())
            let first = rhythm.pause()
            #expect(first <= .seconds(1))
            let second = rhythm.pause()
            #expect(second >= .seconds(5) && second <= .seconds(10))
            looks.append(first + second)
            #expect(rhythm.pause() == .seconds(10))
        }
        // The fullest of 100 parts of the interval: with all in step it has more than a hundred.
        let parts = Dictionary(grouping: looks) { $0.nanoseconds / 100_000_000 % 100 }
        #expect(parts.values.map(\.count).max() ?? 0 < 50)
    }

    @Test("checks: an address without a port is refused when a user types it, and API clients get Consul's response")
    func places() throws {
        for json in [#""TCP":"10.0.0.1""#, #""H2PING":"a:0""#, #""GRPC":"a""#, #""HTTP":"localhost/health""#] {
            let check = try CheckDefinition(try JSONValue(json: Array("{\"Name\":\"c\",\(json)}".utf8)))
            try check.validate(for: .caller)
            #expect(throws: RegistryError.self) { try check.validate(for: .owner) }
        }
        for json in [#""TCP":"10.0.0.1:80""#, #""TCP":":80""#, #""HTTP":"http://localhost/health""#] {
            try CheckDefinition(try JSONValue(json: Array("{\"Name\":\"c\",\(json)}".utf8))).validate(for: .owner)
        }
    }

    @Test("tally: nothing changes its mind at once that is not to")
    func tally() throws {
        func statuses(_ json: String, _ found: [ServiceHealth]) throws -> [ServiceHealth?] {
            let check = try CheckDefinition(try JSONValue(json: Array("{\"Name\":\"c\",\"TCP\":\"a:1\"\(json)}".utf8)))
            var tally = CheckStreak()
            return found.map { tally.count(CheckResult($0, ""), of: check)?.status }
        }
        #expect(try statuses("", [.critical, .passing, .warning]) == [.critical, .passing, .warning])
        let found = [ServiceHealth](repeating: .critical, count: 3) + [.passing, .passing, .critical]
        #expect(
            try statuses(#","FailuresBeforeCritical":3,"SuccessBeforePassing":2"#, found) == [nil, nil, .critical, nil, .passing, nil])
        #expect(try statuses(#","FailuresBeforeCritical":3,"FailuresBeforeWarning":2"#, found)[..<3] == [nil, .warning, .critical])
    }
}
