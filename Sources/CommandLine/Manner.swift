/// How a program presents itself and reads its command line: as it is declared, or as another one does whose place it takes.
public struct Manner: Sendable {
    /// What help and errors call the program; nil: the name of the root.
    let name: String?
    /// What `--version` prints; nil: that of the root.
    let version: String?
    /// The rules of clap, the parser of Rust programs: the options of the root go with every command, `--version` with the root alone and
    /// as `-V` too, an option is given once, and a negative number is no value unless it stands behind `=`.
    let followsClap: Bool

    /// As it is declared.
    public static let own = Manner(name: nil, version: nil, followsClap: false)

    /// As a program of this name does that was built with clap.
    public static func clap(name: String, version: String) -> Manner { Manner(name: name, version: version, followsClap: true) }
}
