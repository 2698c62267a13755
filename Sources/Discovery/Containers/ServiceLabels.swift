import PatinaCore
import PatinaJSON

/// The labels and environment variables that concern registration: registrator's `SERVICE_*`, Traefik's and Compose's.
struct ServiceLabels: Sendable {
    /// The labels are replicated to every host.
    enum Limits {
        static let labelBytes = 4_096
        static let totalBytes = 16_384
    }

    /// The keys that are not metadata, besides those that start with `check_`.
    static let serviceKeys = ["name", "id", "tags", "ignore"]

    /// The `SERVICE_*` values by lower-case key: those for all ports, and those for single ones.
    private(set) var common: [String: String] = [:]
    private(set) var byPort: [UInt16: [String: String]] = [:]
    /// Sorted by key.
    private(set) var traefik: [MetaEntry] = []
    /// Why the labels are refused.
    private(set) var fault: ContainerError?
    /// A label asks for registration. A variable such as `SERVICE_NAME` may be meant only for the application.
    private(set) var isExplicit = false
    /// The value of `patina.enable`.
    let isEnabled: Bool?
    let enablesTraefik: Bool
    /// The name that Traefik gives to a service of Compose.
    let composeName: String?
    private var bytes = 0

    init(_ configuration: JSONValue) {
        func label(_ key: String) -> String? { configuration["Labels"]?[key]?.string }
        // `compose run` copies the labels of a service to a container that runs another command.
        isEnabled = label("com.docker.compose.oneoff").map(Self.isTrue) == true ? false : label("patina.enable").map(Self.isTrue)
        enablesTraefik = label("traefik.enable").map(Self.isTrue) == true
        composeName = label("com.docker.compose.service").flatMap { name in label("com.docker.compose.project").map { "\(name)-\($0)" } }
        isExplicit = isEnabled == true || enablesTraefik
        for variable in configuration["Env"]?.array ?? [] {
            let parts = (variable.string ?? "").utf8.split(separator: UInt8(ascii: "="), maxSplits: 1, omittingEmptySubsequences: false)
            if parts.count == 2 {
                add(String(decoding: parts[0], as: UTF8.self), String(decoding: parts[1], as: UTF8.self), isLabel: false)
            }
        }
        for entry in configuration.entries(of: "Labels").sorted(by: { $0.key.utf8.lexicographicallyPrecedes($1.key.utf8) }) {
            add(entry.key, entry.value.string ?? "", isLabel: true)
        }
    }

    /// The spellings of Go's `ParseBool`.
    private static func isTrue(_ text: String) -> Bool { ["true", "t", "1"].contains(text.lowercased()) }

    private mutating func add(_ name: String, _ value: String, isLabel: Bool) {
        if isLabel, name.hasPrefix("traefik."), fits(name, value) { traefik.append(MetaEntry(name, value)) }
        guard name.hasPrefix("SERVICE_") else { return }
        let rest = name.trimmingPrefix("SERVICE_").lowercased()
        let parts = rest.split(separator: "_", maxSplits: 1)
        let port = parts.count == 2 ? UInt16(parts[0]) : nil
        let key = port == nil ? rest : String(parts[1])
        // Variables such as SERVICE_PASSWORD must not become metadata.
        guard isLabel || Self.serviceKeys.contains(key) || key.hasPrefix("check_") else { return }
        if isLabel, key == "name", !value.isEmpty { isExplicit = true }
        // An empty value cancels one that the image has set. One that is too long still shows what the container asks for.
        let kept = value.isEmpty ? nil : fits(name, value) ? value : ""
        if let port { byPort[port, default: [:]][key] = kept } else { common[key] = kept }
    }

    private mutating func fits(_ name: String, _ value: String) -> Bool {
        let size = name.utf8.count + value.utf8.count
        bytes += size
        if size > Limits.labelBytes { fault = fault ?? ContainerError("\(name.prefix(100)) is longer than \(Limits.labelBytes) bytes") }
        if bytes > Limits.totalBytes { fault = fault ?? ContainerError("its labels are longer than \(Limits.totalBytes) bytes in total") }
        return fault == nil
    }

    func values(for port: UInt16) -> [String: String] { common.merging(byPort[port] ?? [:]) { $1 } }

    /// The ports that have a name of their own.
    var namedPorts: [UInt16] { byPort.keys.sorted().filter { $0 > 0 && byPort[$0]?["name"] != nil } }

    /// Labels never change, so neither does this.
    func asksForRegistration(_ settings: ContainerSettings) -> Bool {
        isEnabled != false && common["ignore"] == nil
            && (settings.registersAll || isExplicit || common["name"] != nil || !namedPorts.isEmpty)
    }

    /// The container's port, if this is Traefik's label for one.
    static func traefikPort(_ label: MetaEntry) -> ContainerPort? {
        let key = label.key.lowercased()
        guard key.hasSuffix(".loadbalancer.server.port") else { return nil }
        return ContainerPort(label.value + (key.hasPrefix("traefik.udp.") ? "/udp" : "/tcp"))
    }

    /// Splits at commas, except at `\,`.
    static func tags(_ text: String) -> [String] {
        var tags: [[UInt8]] = [[]]
        for byte in text.utf8 {
            let last = tags.count - 1
            if byte != UInt8(ascii: ",") {
                tags[last].append(byte)
            } else if tags[last].last == UInt8(ascii: "\\") {
                tags[last][tags[last].count - 1] = byte
            } else {
                tags.append([])
            }
        }
        return tags.filter { !$0.isEmpty }.map { String(decoding: $0, as: UTF8.self) }
    }
}
