import PatinaTracing
import PatinaWeb

/// How traces are sampled and where they are sent: the keys of the configuration file, completed by OpenTelemetry's variables.
package struct ExportSettings: Hashable, Sendable {
    package enum WireProtocol: String, CaseIterable, Sendable {
        case grpc
        case http = "http/protobuf"
    }

    private static let httpPort: UInt16 = 4318
    private static let maximumMilliseconds = 3_600_000

    package let sampler: TraceSampler
    package let queueSize: Int
    let url: CollectorURL
    let wireProtocol: WireProtocol
    let headers: [HeaderField]
    let caFile: String?
    let clientFiles: TLSKeyFiles?
    let resource: [String: String]
    let timeout: Duration
    let batchDelay: Duration
    let batchSize: Int

    /// Returns nil if a variable turns tracing off, or the endpoint is invalid. Other invalid variables are ignored with a warning.
    package init?(
        endpoint: String?, wireProtocol: WireProtocol?, sampleRatio: Double?, environment: [String: String], warnings: inout [String]
    ) {
        var variables = ExportVariables(environment)
        defer { warnings += variables.warnings }
        let exports = variables.read("TRACES_EXPORTER", "otlp or none") { ["otlp": true, "none": false][$0.lowercased()] }
        guard !variables.flag("SDK_DISABLED"), exports != false else { return nil }

        let chosen = wireProtocol ?? variables.read("*PROTOCOL", "grpc or http/protobuf") { WireProtocol(rawValue: $0.lowercased()) }
        let text = endpoint ?? variables["*ENDPOINT"] ?? "http://localhost:\(chosen == .http ? Self.httpPort : 4317)"
        guard var url = CollectorURL(text, defaultScheme: variables.flag("*INSECURE") ? "http" : "https") else {
            let source = endpoint == nil ? variables.fullName("*ENDPOINT") : "telemetry.open-telemetry.exporter.endpoint"
            warnings.append("tracing is off: \(source) must be a URL without a user name, such as http://127.0.0.1:4317")
            return nil
        }
        let isBase = endpoint == nil ? variables["EXPORTER_OTLP_TRACES_ENDPOINT"] == nil : url.path.count <= 1
        if url.path.isEmpty || isBase && !url.path.hasSuffix("/") { url.path += "/" }
        if isBase { url.path += "v1/traces" }
        self.url = url
        // Corrosion has only gRPC, so that is the default.
        self.wireProtocol = chosen ?? (url.port == Self.httpPort ? .http : .grpc)

        headers = variables.read("*HEADERS", "a list of HTTP headers such as name=value,other=value", Self.headers) ?? []
        _ = variables.read("*COMPRESSION", "none, because requests are not compressed") { $0.lowercased() == "none" ? true : nil }
        caFile = variables["*CERTIFICATE"]
        clientFiles = variables["*CLIENT_CERTIFICATE"].map { TLSKeyFiles(certificate: $0, key: variables["*CLIENT_KEY"] ?? $0) }
        if !url.isSecure, caFile != nil || clientFiles != nil {
            warnings.append("traces are sent without TLS although a certificate is set: use an https:// endpoint")
        } else if clientFiles == nil, variables["*CLIENT_KEY"] != nil {
            warnings.append("\(variables.fullName("*CLIENT_KEY")) is ignored: also set OTEL_EXPORTER_OTLP_CLIENT_CERTIFICATE")
        }
        var attributes = variables.read("RESOURCE_ATTRIBUTES", "a list such as name=value,other=value", Self.pairs) ?? []
        if let name = variables["SERVICE_NAME"] { attributes.append(("service.name", name)) }
        resource = Dictionary(attributes) { $1 }

        let milliseconds = variables.integer("*TIMEOUT", in: 0...Self.maximumMilliseconds) ?? 10_000
        timeout = .milliseconds(milliseconds == 0 ? Self.maximumMilliseconds : milliseconds)
        batchDelay = .milliseconds(max(1, variables.integer("BSP_SCHEDULE_DELAY", in: 0...Self.maximumMilliseconds) ?? 5_000))
        queueSize = variables.integer("BSP_MAX_QUEUE_SIZE", in: 1...262_144) ?? 10_240
        batchSize = variables.integer("BSP_MAX_EXPORT_BATCH_SIZE", in: 1...4_096) ?? 512
        sampler = sampleRatio.map { TraceSampler(ratio: $0) } ?? Self.sampler(&variables)
    }

    /// Nil unless the text is a number from 0 to 1.
    package static func ratio(_ text: String) -> Double? { Double(text).flatMap { (0...1).contains($0) ? $0 : nil } }

    private static func sampler(_ variables: inout ExportVariables) -> TraceSampler {
        let known = ["always_on", "always_off", "traceidratio"].flatMap { [$0, "parentbased_\($0)"] }
        let name = variables.read("TRACES_SAMPLER", "one of \(known.joined(separator: ", "))") { text in
            known.first { $0 == text.lowercased() }
        }
        guard let name else { return TraceSampler() }
        let argument = name.hasSuffix("ratio") ? variables.read("TRACES_SAMPLER_ARG", "a number from 0 to 1", ratio) : nil
        return TraceSampler(ratio: name.hasSuffix("off") ? 0 : argument ?? 1, isParentBased: name.hasPrefix("parentbased"))
    }

    private static func pairs(_ text: String) -> [(String, String)]? {
        var pairs: [(String, String)] = []
        for member in text.split(separator: ",") {
            let sides = member.split(separator: "=", maxSplits: 1, omittingEmptySubsequences: false).map(ExportVariables.trimmed)
            guard sides.count == 2, !sides[0].isEmpty else { return nil }
            pairs.append((QueryPairs.decoded(sides[0]), QueryPairs.decoded(sides[1])))
        }
        return pairs
    }

    private static func headers(_ text: String) -> [HeaderField]? {
        guard let fields = pairs(text)?.map({ HeaderField($0.lowercased(), $1) }) else { return nil }
        return (try? ClientRequest("POST", "/", fields: fields).check()) == nil ? nil : fields
    }
}

/// Reads the variables that start with `OTEL_`. In a name, `*` stands for `EXPORTER_OTLP_TRACES_` or, failing that, `EXPORTER_OTLP_`.
private struct ExportVariables {
    private let values: [String: String]
    private(set) var warnings: [String] = []

    /// An empty variable counts as unset.
    init(_ environment: [String: String]) { values = environment.mapValues { String(Self.trimmed($0[...])) }.filter { !$1.isEmpty } }

    static func trimmed(_ text: Substring) -> Substring {
        text.lastIndex { !$0.isWhitespace }.map { text[...$0].drop(while: \.isWhitespace) } ?? ""
    }

    func fullName(_ name: String) -> String {
        guard name.hasPrefix("*") else { return "OTEL_\(name)" }
        let specific = "OTEL_EXPORTER_OTLP_TRACES_\(name.dropFirst())"
        return values[specific] != nil ? specific : "OTEL_EXPORTER_OTLP_\(name.dropFirst())"
    }

    subscript(name: String) -> String? { values[fullName(name)] }

    /// The warning omits the value, which may be a secret.
    mutating func read<Parsed>(_ name: String, _ expected: String, _ parse: (String) -> Parsed?) -> Parsed? {
        guard let text = self[name] else { return nil }
        if let parsed = parse(text) { return parsed }
        warnings.append("environment variable \(fullName(name)) is ignored: it must be \(expected)")
        return nil
    }

    mutating func flag(_ name: String) -> Bool { read(name, "true or false") { Bool($0.lowercased()) } ?? false }

    mutating func integer(_ name: String, in range: ClosedRange<Int>) -> Int? {
        read(name, "an integer from \(range.lowerBound) to \(range.upperBound)") { Int($0).flatMap { range.contains($0) ? $0 : nil } }
    }
}
