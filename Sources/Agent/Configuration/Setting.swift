/// The declaration of one configuration key. Its parsing, its aliases, its row in `docs/reference/configuration.md` and its entry in
/// `patina config sample` all come from here. To add a key, add an entry to `Settings`.
public struct Setting: Sendable {
    /// Reads the key's value, if it is set, into the configuration.
    typealias Reading = @Sendable (ConfigurationReader, String, inout AgentConfiguration) throws(ConfigurationError) -> Void

    /// The full path, such as `db.path`.
    public let key: String
    /// Alternative names for the last component.
    public var aliases: [String] = []
    /// Corrosion has no such key.
    public var isOurs = false
    public var isRequired = false
    /// The sample sets the key instead of commenting it out, because the file needs it or an alternative.
    public var isInSample = false
    /// A reload applies it without a restart.
    public var isReloaded = false
    /// An example in TOML, which is also the default unless `fallback` is set.
    public let value: String
    /// The default, in words.
    public var fallback: String?
    /// The description, in Markdown.
    public let meaning: String
    /// Nil for keys that are read together with others.
    var read: Reading?

    init(
        _ key: String, aliases: [String] = [], ours: Bool = false, required: Bool = false, sampled: Bool = false, reloaded: Bool = false,
        _ value: String, fallback: String? = nil, _ meaning: String, read: Reading? = nil
    ) {
        self.key = key
        self.aliases = aliases
        isOurs = ours
        isRequired = required
        isInSample = required || sampled
        isReloaded = reloaded
        self.value = value
        self.fallback = fallback
        self.meaning = meaning
        self.read = read
    }

    /// The parts of the key.
    var path: [String] { key.split(separator: ".").map(String.init) }

    /// A row of the documentation's table for its section.
    func row(in section: String) -> String {
        let alias = aliases.isEmpty ? "" : " (alias \(aliases.map { "`\($0)`" }.joined(separator: ", ")))"
        let standard = isRequired ? "**required**" : fallback ?? "`\(value)`"
        return "| `\(key.dropFirst(section.count + 1))`\(alias)\(isOurs ? "" : " †") | \(standard) | \(meaning) |"
    }
}

extension Settings {
    /// The table of `docs/reference/configuration.md` for a section.
    static func table(_ section: Section) -> String {
        (["| key | default | meaning |", "|---|---|---|"] + section.settings.map { $0.row(in: section.name) }).joined(separator: "\n")
            + "\n"
    }

    /// A sample file with every key: the required ones set, and the others commented out.
    public static var sample: String {
        var text = "# All configuration keys. A commented-out value is the default, or an example if the key has no default.\n"
        text += "# Every duration can have a unit, as in \"90s\", \"12h\" or \"7d\".\n"
        for section in sections {
            text += "\n\(section.isOptional ? "# " : "")\(section.heading)\n"
            for setting in section.settings {
                let key = setting.key.dropFirst(section.name.count + 1)
                let meaning = withoutLinks(setting.meaning).replacing("`", with: "")
                for line in wrapped(meaning, columns: 100) { text += "# \(line)\n" }
                text += "\(setting.isInSample && !section.isOptional ? "" : "# ")\(key) = \(setting.value)\n"
            }
        }
        return text
    }

    /// Replaces links with their text, because the sample is read without the manual.
    private static func withoutLinks(_ text: String) -> String {
        var text = text
        while let middle = text.firstRange(of: "]("), let open = text[..<middle.lowerBound].lastIndex(of: "["),
            let close = text[middle.upperBound...].firstIndex(of: ")")
        {
            text.replaceSubrange(open...close, with: String(text[text.index(after: open)..<middle.lowerBound]))
        }
        return text
    }

    private static func wrapped(_ text: String, columns: Int) -> [String] {
        var lines: [String] = []
        for word in text.split(separator: " ") {
            if let last = lines.last, last.count + word.count < columns {
                lines[lines.count - 1] = "\(last) \(word)"
            } else {
                lines.append(String(word))
            }
        }
        return lines
    }
}
