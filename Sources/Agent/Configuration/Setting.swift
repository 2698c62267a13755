/// A key of the configuration file, declared once: how it is read, the spellings that are understood, the tables of
/// `docs/reference/configuration.md` and what `patina config sample` prints come from here. A new key is one entry in `Settings`.
public struct Setting: Sendable {
    /// Takes the value of the key over, if the reader has one.
    typealias Reading = @Sendable (ConfigurationReader, String, inout AgentConfiguration) throws(ConfigurationError) -> Void

    /// From the section down: `db.path`.
    public let key: String
    /// Other spellings of the last part.
    public var aliases: [String] = []
    /// Corrosion has no such key.
    public var isOurs = false
    public var isRequired = false
    /// The sample sets it plainly: the file would be refused without it, or something else in its place.
    public var isInSample = false
    /// A running agent takes it over when it reads its file again.
    public var isReloaded = false
    /// An example as TOML: what applies when the key is missing, unless `fallback` says otherwise.
    public let value: String
    /// What applies when the key is missing, in words.
    public var fallback: String?
    /// For a table of the documentation.
    public let meaning: String
    /// Nil for keys that make sense only together with others, and are read with them.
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
        return "| `\(key.dropFirst(section.count + 1))`\(alias)\(isOurs ? " (ours)" : "") | \(standard) | \(meaning) |"
    }
}

extension Settings {
    /// The table of `docs/reference/configuration.md` for a section.
    static func table(_ section: Section) -> String {
        (["| key | default | meaning |", "|---|---|---|"] + section.settings.map { $0.row(in: section.name) }).joined(separator: "\n")
            + "\n"
    }

    /// A configuration file that has every key: those that must be there, and the others as comments.
    public static var sample: String {
        var text = "# Every key that a configuration may have. What is commented out is the default, or an example where there is none.\n"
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

    /// Whoever has the sample may not have the documentation: of a link its words stay, and nothing of one that only names a page.
    private static func withoutLinks(_ text: String) -> String {
        var text = text
        while let middle = text.firstRange(of: "]("), let open = text[..<middle.lowerBound].lastIndex(of: "["),
            let close = text[middle.upperBound...].firstIndex(of: ")")
        {
            let words = text[text.index(after: open)..<middle.lowerBound]
            text.replaceSubrange(open...close, with: words.hasSuffix(".md") ? "" : String(words))
        }
        return text.replacing(" ()", with: "")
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
