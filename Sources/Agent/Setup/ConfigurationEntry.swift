import PatinaTOML

/// A key that `patina init` sets in a configuration file.
package struct ConfigurationEntry: Hashable, Sendable {
    /// With its table, such as `gossip.region`.
    let key: String
    /// In TOML syntax, on one line.
    let value: String

    /// The settings that must be equal on all hosts. A joining host takes these from its signer, and no others.
    static let clusterWide =
        [
            "db.latest_write_wins", "db.tombstone_retention_secs", "reaper.tables", "consul.datacenter", "gossip.forget_after_secs",
            "api.require_token",
        ] + ofSchema
    /// The settings of the shared schema, which an invitation carries too.
    static let ofSchema = ["db.schema", "db.constraints", "db.drop_retention", "db.migrations"]
    /// Agents ignore each other unless these are equal, so they replace what a joining host had.
    static let identifying = ["gossip.cluster_id", "gossip.member_id"]

    package static let sharedSchema = ConfigurationEntry("db.schema", text: "shared")
    /// The database name that a generated configuration accepts on the PostgreSQL port.
    package static let defaultDatabase = "patina"

    package init(_ key: String, text: String) { self.init(key, .string(text)) }
    package init(_ key: String, texts: [String]) { self.init(key, .array(texts.map { .string($0) })) }
    package init(enabling key: String) { self.init(key, .boolean(true)) }
    init(_ key: String, _ value: ConfigurationValue) { (self.key, self.value) = (key, value.toml) }

    /// Validates an entry from a signer. The value is parsed and written again, so it cannot add other keys.
    init?(received key: String, toml: String) {
        guard (Self.clusterWide + Self.identifying).contains(key),
            let value = (try? ConfigurationTable(toml: "v = \(toml)", file: ""))?["v"]
        else { return nil }
        self.init(key, value)
    }

    var path: [String] { key.split(separator: ".").map(String.init) }

    /// The entries that a signer with this configuration gives to a joining host.
    static func shared(by configuration: AgentConfiguration, cluster: UInt16) -> [ConfigurationEntry] {
        var given = configuration.given
        // An environment variable has this list as one text.
        let tables = configuration.database.store.latestWriteWins
        if !tables.isEmpty { _ = given.set(.array(tables.map { .string($0) }), at: ["db", "latest_write_wins"]) }
        if configuration.api.demandsToken { _ = given.set(.boolean(true), at: ["api", "require_token"]) }
        // The joining host may run a release up to 0.5, which reads each of these durations in only one form.
        for path in [["db", "tombstone_retention_secs"], ["gossip", "forget_after_secs"]] {
            if let seconds = given[path]?.count(of: .seconds) { _ = given.set(.integer(seconds), at: path[...]) }
        }
        if let seconds = given[["db", "drop_retention"]]?.asText.flatMap({ DurationText.count($0) }) {
            _ = given.set(.string(DurationText.text(seconds)), at: ["db", "drop_retention"])
        }
        var entries = clusterWide.compactMap { key in given[key.split(separator: ".").map(String.init)].map { Self(key, $0) } }
        if cluster != 0 { entries.append(Self("gossip.cluster_id", .integer(Int64(cluster)))) }
        if let member = configuration.gossip.member { entries.append(Self("gossip.member_id", .integer(Int64(member)))) }
        return entries
    }

    /// Sets the key in a file whose tables have one key per line. The caller must parse the result, because other layouts may break.
    func applied(to text: String) -> String {
        let (table, name) = (path.dropLast().joined(separator: "."), path.last ?? "")
        let spellings = name.hasSuffix("addr") ? ["addr", "bind_addr"] : [name]
        var lines = text.split(separator: "\n", omittingEmptySubsequences: false).map(String.init)
        let codes = lines.map { String($0.prefix { $0 != "#" }.filter { !$0.isWhitespace }) }
        guard let header = codes.firstIndex(of: "[\(table)]") else { return "\(text)\n[\(table)]\n\(name) = \(value)\n" }
        let body = (header + 1)..<(codes[(header + 1)...].firstIndex { $0.hasPrefix("[") } ?? codes.count)
        if let old = body.first(where: { spellings.contains(String(codes[$0].prefix { $0 != "=" })) }) {
            lines[old] = "\(name) = \(value)"
        } else {
            lines.insert("\(name) = \(value)", at: (body.last { !codes[$0].isEmpty } ?? header) + 1)
        }
        return lines.joined(separator: "\n")
    }
}

extension ConfigurationValue {
    fileprivate var toml: String {
        switch self {
        case .string(let text), .other(let text): TOMLText.quote(text)
        case .text(let text, _): Int64(text).map { "\($0)" } ?? TOMLText.quote(text)
        case .integer, .real, .boolean: display
        case .array(let elements): "[" + elements.map(\.toml).joined(separator: ", ") + "]"
        case .table(let table): "{ " + table.entries.map { "\(TOMLText.quote($0.key)) = \($0.value.toml)" }.joined(separator: ", ") + " }"
        }
    }
}
