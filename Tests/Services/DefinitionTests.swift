import PatinaJSON
import PatinaProtocol
import Testing

@testable import PatinaDiscovery
@testable import PatinaServices

// Goal: a definition means what it means to Consul, and what is wrong with one is said in its words.

@Suite struct DefinitionTests {
    private func service(_ json: String) throws -> ServiceDefinition { try ServiceDefinition(try JSONValue(json: Array(json.utf8))) }

    @Test("a service with checks of every kind")
    func checks() throws {
        let service = try service(
            """
            {"Name": "web", "Tags": ["a"], "Port": 80, "Meta": {"v": "1"}, "Checks": [
                {"HTTP": "http://127.0.0.1/ok", "Interval": "1500ms", "Header": {"X-A": ["1", "2"]}},
                {"name": "port", "tcp": "127.0.0.1:80", "check_id": "tcp", "timeout": "1s"},
                {"Args": ["/bin/true"], "Interval": "1ms"}, {"TTL": "1m30s", "Status": "passing"}]}
            """)
        #expect(service.checks.map(\.id) == ["service:web:1", "tcp", "service:web:3", "service:web:4"])
        #expect(service.checks.map(\.name) == ["Service 'web' check", "port", "Service 'web' check", "Service 'web' check"])
        #expect(service.checks.map(\.interval) == [.milliseconds(1_500), .seconds(10), .seconds(1), .seconds(10)])
        #expect(
            service.checks[0].probe
                == .http(url: "http://127.0.0.1/ok", method: "GET", fields: [.init("X-A", "1"), .init("X-A", "2")], body: ""))
        #expect(service.checks[3].probe == .heartbeat(within: .seconds(90)))
        #expect(service.checks[3].status == .passing)
        // What is kept of it makes the same again.
        let again = try ServiceDefinition(service.document)
        #expect(again.checks.map(\.id) == service.checks.map(\.id))
        #expect(again.checks.map(\.probe) == service.checks.map(\.probe))
        #expect(again.document == service.document)
    }

    @Test(
        "what is wrong is said as Consul says it",
        arguments: [
            ("{\"ID\":\"x\"}", "Missing service name"),
            ("{\"Name\":\"x\",\"Colour\":\"red\"}", "Request decode failed: json: unknown field \"Colour\""),
            ("{\"Name\":\"x\",\"Check\":{\"Name\":\"c\"}}", "Invalid check: TTL must be > 0 for TTL checks"),
            ("{\"Name\":\"x\",\"Check\":{\"TTL\":\"10s\",\"Status\":\"fine\"}}", "Status for checks must 'passing', 'warning', 'critical'"),
            ("{\"Name\":\"x\",\"Weights\":{\"Passing\":0,\"Warning\":0}}", "Invalid Weights: Passing must be greater than 0"),
            (
                "{\"Name\":\"x\",\"Meta\":{\"a b\":\"1\"}}",
                "Invalid Service Meta: Couldn't load metadata pair ('a b', '1'): Key contains invalid characters"
            ), ("{\"Name\":\"x\",\"Address\":\"0.0.0.0\"}", "Invalid service address"),
            ("{\"Name\":\"x\",\"Address\":\"[::]\"}", "Invalid service address"),
            ("{\"Name\":\"x\",\"Port\":70000}", "invalid port 70000: it must be from 0 to 65535"),
        ])
    func refusals(json: String, reason: String) {
        let fault = #expect(throws: RegistryError.self) { try service(json) }
        #expect(fault?.description == reason)
    }

    @Test("a check that cannot be made is refused by the name of its key, and empty values of it are none")
    func refusedKeys() throws {
        let reasons = [
            ("DockerContainerID", "docker exec"), ("Script", "/bin/sh"), ("OSService", "systemctl"), ("os_service", "systemctl"),
            ("UDP", "Args"),
        ]
        for (key, hint) in reasons {
            let fault = #expect(throws: RegistryError.self) { try service("{\"Name\":\"x\",\"Check\":{\"TTL\":\"5s\",\"\(key)\":\"a\"}}") }
            #expect(fault?.description.contains("is not supported") == true && fault?.description.contains(hint) == true)
            #expect(try service("{\"Name\":\"x\",\"Check\":{\"TTL\":\"5s\",\"\(key)\":\"\"}}").checks.count == 1)
        }
        let fault = #expect(throws: RegistryError.self) { try service(#"{"Name":"x","Kind":"connect-proxy"}"#) }
        #expect(fault?.description.contains("mesh") == true)
    }

    @Test("values are of the kind that their keys have, or the error names the key")
    func kinds() throws {
        let read = try service(
            #"""
            {"name": "x", "port": "80", "tags": "a", "meta": {"n": 1, "b": true, "z": null}, "weights": {"passing": 5}, "check": {
                "script_args": ["/bin/a", 1], "interval": 20000000000, "timeout": 5, "tls_skip_verify": "true", "header": {"a": "b"}}}
            """#)
        #expect(read.port == 80 && read.tags == ["a"] && read.meta == [.init("b", "true"), .init("n", "1")])
        #expect(read.checks.map(\.probe) == [.script(["/bin/a", "1"])] && read.checks[0].interval == .seconds(20))
        #expect(read.document["Weights"]?["Passing"] == .integer(5))
        // As programs write it that know no integers.
        #expect(try service(#"{"Name":"x","Port":6379.0}"#).port == 6_379)
        let faults = [
            (#""Port":80.5"#, "Port must be"), (#""Port":"http""#, #"Port must be a number, not "http""#),
            (#""Meta":["a"]"#, "Meta must be an object"),
            (#""Meta":{"a":[]}"#, "Meta.a must be a string"),
            (#""Check":{"HTTP":"http://a","Interval":"5"}"#, #"Interval must be a duration with a unit"#),
            (#""Check":{"HTTP":"http://a","TLSSkipVerify":"maybe"}"#, "TLSSkipVerify must be true or false"),
        ]
        for (member, reason) in faults {
            let fault = #expect(throws: RegistryError.self) { try service("{\"Name\":\"x\",\(member)}") }
            #expect(fault?.description.contains(reason) == true, "\(fault?.description ?? "")")
        }
    }

    @Test(
        "a check that says nothing is none: clients send the whole of their structures",
        arguments: [
            "{}", "null",
            #"{"CheckID":"","TTL":"","Interval":"0s","TLSSkipVerify":false,"Header":{},"Args":null,"FailuresBeforeCritical":0}"#,
        ])
    func emptyCheck(json: String) throws { #expect(try service("{\"Name\":\"web\",\"Check\":\(json)}").checks.isEmpty) }

    @Test("what a build before this one stored is read, whatever stands in it")
    func stored() throws {
        let json =
            #"{"ID":"s","Name":"s","Port":"http","Later":1,"Checks":[{"CheckID":"c","Name":"c","TTL":"5s","Notes":[1],"Interval":[]}]}"#
        let service = try ServiceDefinition(stored: try JSONValue(json: Array(json.utf8)))
        #expect(service.port == 0 && service.checks.map(\.id) == ["c"] && service.document["Later"] == .integer(1))
    }

    @Test("durations as Go writes them", arguments: [("1m30s", 90_000), ("500ms", 500), ("0", 0), ("1.5s", 1_500), ("2h", 7_200_000)])
    func durations(text: String, milliseconds: Int) { #expect(GoDuration(text)?.value == .milliseconds(milliseconds)) }

    @Test("what is no duration", arguments: ["", "5", "soon", "5 s", "s", "-", "1e99h"])
    func noDurations(text: String) { #expect(GoDuration(text) == nil) }
}
