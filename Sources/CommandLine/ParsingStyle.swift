/// The parsing rules and program name to use: Patina's own, or those of a Rust program that Patina replaces.
public struct ParsingStyle: Sendable {
    /// The program's name in help and errors. If nil, it is the root command's name.
    let name: String?
    /// The output of `--version`. If nil, it is the root command's version.
    let version: String?
    /// Whether to apply the rules of clap, Rust's argument parser: root options are valid for every command, `--version` and `-V` only for
    /// the root, options cannot be repeated, and a negative number is a value only after `=`.
    let imitatesClap: Bool

    /// The rules and the name that the commands declare.
    public static let own = ParsingStyle(name: nil, version: nil, imitatesClap: false)

    /// The behaviour of a clap program with this name and version.
    public static func clap(name: String, version: String) -> ParsingStyle {
        ParsingStyle(name: name, version: version, imitatesClap: true)
    }
}
