import PatinaJSON
import PatinaProtocol
import PatinaTracing
import TestSupport
import Testing

@testable import PatinaOTLP
@testable import PatinaWeb

@Suite struct ExportSettingsTests {
    private func read(_ variables: [String: String], endpoint: String? = nil) -> (settings: ExportSettings?, warnings: [String]) {
        var warnings: [String] = []
        let environment = Dictionary(uniqueKeysWithValues: variables.map { ("OTEL_" + $0.replacing("*", with: "EXPORTER_OTLP_"), $1) })
        return (
            ExportSettings(endpoint: endpoint, wireProtocol: nil, sampleRatio: nil, environment: environment, warnings: &warnings), warnings
        )
    }

    @Test("OTLP settings: endpoints follow the exporter specification, and the file comes first")
    func endpoints() throws {
        let cases: [([String: String], String?, String)] = [
            (["*ENDPOINT": ""], nil, "grpc false localhost 4317 /v1/traces"),
            (["*PROTOCOL": "HTTP/protobuf"], nil, "http false localhost 4318 /v1/traces"),
            (["*ENDPOINT": "http://c:4318/my/"], nil, "http false c 4318 /my/v1/traces"),
            (["*ENDPOINT": "http://a", "*TRACES_ENDPOINT": "https://[::1]"], nil, "grpc true ::1 443 /"),
            (["*ENDPOINT": "c:1"], nil, "grpc true c 1 /v1/traces"),
            (["*ENDPOINT": "c:1", "*INSECURE": "True"], nil, "grpc false c 1 /v1/traces"),
            (["*TRACES_ENDPOINT": "http://a"], "http://b:4318", "http false b 4318 /v1/traces"),
            ([:], "http://b/own", "grpc false b 80 /own"),
        ]
        for (variables, endpoint, expected) in cases {
            let found = try #require(read(variables, endpoint: endpoint).settings)
            #expect("\(found.wireProtocol) \(found.url.isSecure) \(found.url.host) \(found.url.port) \(found.url.path)" == expected)
        }
    }

    @Test("OTLP settings: headers, resource, sampler and the switches")
    func variables() {
        let found = read([
            "*HEADERS": "Authorization = Basic%20a+b==", "RESOURCE_ATTRIBUTES": "service.name=a,zone=x%2Cy", "SERVICE_NAME": "b",
            "TRACES_SAMPLER": "traceidratio", "TRACES_SAMPLER_ARG": "0.25",
        ]).settings
        #expect(found?.headers == [HeaderField("authorization", "Basic a+b==")])
        #expect(found?.resource == ["service.name": "b", "zone": "x,y"])
        #expect(found?.sampler == TraceSampler(ratio: 0.25, isParentBased: false))
        #expect(read(["SDK_DISABLED": "TRUE"]).settings == nil && read(["TRACES_EXPORTER": "none"]).settings == nil)
    }

    @Test("OTLP settings: an invalid value gives one warning, which does not quote it")
    func invalid() {
        for (name, value) in [
            ("*HEADERS", "a=secret%0A"), ("*HEADERS", "secret"), ("*TIMEOUT", "-1"), ("TRACES_SAMPLER_ARG", "nan"),
            ("*PROTOCOL", "http/json"),
            ("BSP_MAX_QUEUE_SIZE", "0"), ("*ENDPOINT", "http://user:secret@host"), ("*ENDPOINT", "unix:///secret"),
        ] {
            let (settings, warnings) = read([name: value, "TRACES_SAMPLER": "parentbased_traceidratio"])
            #expect(settings == (name == "*ENDPOINT" ? nil : read([:]).settings))
            #expect(warnings.count == 1 && !warnings[0].contains("secret"))
        }
    }

    @Test("OTLP settings: mutated variables give a valid request or none")
    func mutatedVariables() throws {
        let inputs = zip(mutations(of: "https://collector:4318/a/b", count: 1_000), mutations(of: "a=b%20c,d=e"))
        let accepted = inputs.compactMap { read(["*ENDPOINT": $0, "*HEADERS": $1]).settings }
        #expect(accepted.count > 100)
        for settings in accepted {
            var request = ClientRequest("POST", settings.url.path, fields: settings.headers)
            request.host = settings.url.authority
            try request.check()
        }
    }
}

@Suite struct ExportOutcomeTests {
    private let partialSuccess: [UInt8] = [0x0A, 6, 0x08, 3, 0x12, 2, 0x6E, 0x6F]
    private let retryInfo: [UInt8] =
        [0x1A, 48, 0x0A, 40] + Array("type.googleapis.com/google.rpc.RetryInfo".utf8) + [0x12, 4, 0x0A, 2, 8, 30]

    private func grpc(_ code: Int, details: [UInt8] = [], message: [UInt8] = []) -> ExportOutcome {
        let fields = [
            HeaderField("grpc-status", "\(code)"), HeaderField("grpc-status-details-bin", Base64.text(details).filter { $0 != "=" }),
        ]
        return ExportOutcome(grpc: HTTP2Response(status: 200, fields: fields, body: [0, 0, 0, 0, 0] + message))
    }

    private func delay(_ outcome: ExportOutcome) -> Duration? { if case .retry(_, let delay) = outcome { delay } else { nil } }

    @Test("OTLP responses: only what the specification lists is retried")
    func retries() {
        #expect((0...16).filter { delay(grpc($0)) != nil } == [1, 4, 10, 11, 14, 15])
        #expect(delay(grpc(8, details: retryInfo)) == .seconds(30))
        let statuses = (200..<600).filter { delay(ExportOutcome(httpStatus: $0, retryAfter: "7", body: [])) == .seconds(7) }
        #expect(statuses == [429, 502, 503, 504])
        #expect(grpc(0, message: partialSuccess) == .answered(rejected: 3, reason: "no"))
    }

    @Test("OTLP responses: a mutated success is never retried, and no delay is negative")
    func mutatedResponses() {
        var random = Random(seed: 1)
        for _ in 0..<2_000 {
            #expect(delay(grpc(0, message: mutated(partialSuccess, &random))) == nil)
            #expect(delay(grpc(14, details: mutated(retryInfo, &random))) ?? .seconds(-1) >= .zero)
        }
    }
}
