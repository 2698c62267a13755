import PatinaTOML

/// Keys that decide who gets in. A misspelled one would open a door without a word, so it ends the start.
enum GuardKeys {
    /// Keys whose values no error, log line or status shows.
    static let secrets = ["api.authorization", "api.consul.token", "consul.client.token", "telemetry.prometheus.token"]

    /// Whether the value of a key is not to be shown.
    static func isSecret(_ key: String) -> Bool { secrets.contains { key == $0 || key.hasPrefix($0 + ".") } }

    /// Tables of which every unknown key counts.
    private static let tables = ["api.authorization", "api.tls", "api.consul", "gossip.tls"]
    private static let keys = tables + ["gossip.plaintext", "gossip.bind_addr", "api.bind_addr", "api.tokens_file", "template.token_name"]
    /// Sections in which a key with one of the words below is taken for a guard.
    private static let sections = ["api", "gossip"]
    /// What names of guards have in them, whoever thought them up, and what is meant where nothing is nearer.
    private static let words: [(word: String, meant: String)] = [
        ("bearer", "authorization"), ("token", "authorization"), ("auth", "authorization"), ("password", "authorization"),
        ("secret", "authorization"), ("acl", "authorization"), ("api_key", "authorization"), ("apikey", "authorization"),
        ("jwt", "authorization"), ("credential", "authorization"), ("users", "authorization"), ("allow", "authorization"),
        ("readonly", "authorization"), ("read_only", "authorization"), ("encrypt", "tls"), ("psk", "tls"), ("tls", "tls"), ("ssl", "tls"),
        ("cert", "tls"), ("verif", "tls"),
        ("insecure", "tls"), ("ca_file", "tls"), ("cafile", "tls"), ("key_file", "tls"), ("keyfile", "tls"), ("https", "tls"),
        ("plain", "plaintext"),
    ]

    /// For an unknown key that was meant to keep somebody out: what should probably stand there, in words. Nil for all others.
    static func meant(by path: [String], _ value: ConfigurationValue) -> String? {
        let parent = path.dropLast().joined(separator: ".")
        let name = (path.last ?? "").lowercased()
        let near = sibling(of: name, under: parent)
        if parent == "telemetry.prometheus", near == parent + ".token" || word(in: name) == "authorization" {
            return "did you mean telemetry.prometheus.token?"
        }
        if let table = tables.first(where: { parent == $0 || parent.hasPrefix($0 + ".") }) {
            let known = near ?? elsewhere(name, below: table)
            return known.map { "did you mean \($0)?" } ?? "[\(parent)] has \(children(of: parent).joined(separator: ", "))"
        }
        if let near, keys.contains(near) { return "did you mean \(near)?" }
        if parent == "template", name.contains("token") { return "did you mean template.token_name?" }
        // Wherever it stands: a line that is appended to a file is in whatever section comes last.
        let isOfTokens = name.hasPrefix("token") && (name.hasSuffix("file") || name.hasSuffix("path"))
        if ["api", ""].contains(parent) && (isOfTokens || name == "tokens") || name == "tokens_file" {
            return "did you mean api.tokens_file?"
        }
        guard path.count > 1 else { return section(meantBy: name, value) }
        // Such a name says enough here, and nothing in a table of its own: `[api.limits] key = "ip"`.
        let isKey = name.hasSuffix("key")
        guard near == nil, let root = path.first, sections.contains(root),
            let word = word(in: name) ?? (isKey && path.count == 2 ? "authorization" : word(in: value))
        else { return nil }
        // Spelled right, but not where it belongs.
        let known = word == "tls" ? elsewhere(name, below: root + ".tls") : nil
        return "did you mean \(known ?? key(for: word, in: root))?"
    }

    /// The same for a section: one whose name says everything, or that is nearly one of those that have guards, with one in it.
    private static func section(meantBy name: String, _ value: ConfigurationValue) -> String? {
        if let word = words.first(where: { $0.word == name || $0.meant == name })?.meant {
            return "did you mean \(key(for: word, in: "api"))?"
        }
        guard let section = Spelling.nearest(to: name, among: sections, slips: 1), word(in: value) != nil else { return nil }
        return "did you mean [\(section)]?"
    }

    /// The key that a word stands for.
    private static func key(for word: String, in section: String) -> String {
        switch (section, word) {
        case ("gossip", "authorization"): "gossip.tls"
        case ("gossip", _): "gossip.\(word)"
        case (_, "authorization"): "api.authorization.bearer-token"
        default: "api.tls"
        }
    }

    private static func word(in name: String) -> String? { words.first { name.contains($0.word) }?.meant }

    /// What a table of an unknown name has in it.
    private static func word(in value: ConfigurationValue) -> String? {
        guard case .table(let table) = value else { return nil }
        for entry in table.entries {
            if let word = word(in: entry.key.lowercased()) ?? word(in: entry.value) { return word }
        }
        return nil
    }

    /// The known key beside an unknown one that is nearest to it, by any of its spellings.
    private static func sibling(of name: String, under parent: String) -> String? {
        let siblings = KnownKeys.all.filter { $0.path.dropLast().joined(separator: ".") == parent && $0.path.last != "*" }
        var spellings: [String: String] = [:]
        var names: [String] = []
        for key in siblings {
            for spelling in [key.path.last ?? ""] + key.aliases where spellings[spelling] == nil {
                spellings[spelling] = key.path.joined(separator: ".")
                names.append(spelling)
            }
        }
        return Spelling.nearest(to: name, among: names, slips: 1).flatMap { spellings[$0] }
    }

    /// A key of that very name deeper in a table, or above.
    private static func elsewhere(_ name: String, below table: String) -> String? {
        KnownKeys.all.first { $0.use == .used && $0.path.last == name && $0.path.joined(separator: ".").hasPrefix(table) }?.path
            .joined(separator: ".")
    }

    private static func children(of parent: String) -> [String] {
        KnownKeys.all.filter { $0.use == .used && $0.path.dropLast().joined(separator: ".") == parent }.compactMap(\.path.last)
    }
}
