/// Whose words the program speaks where Patina and Corrosion differ: what commands print, and what the admin socket answers.
public enum Dialect: String, Hashable, Sendable {
    case patina
    /// For programs that were written for Corrosion, and find this one in its place.
    case corrosion

    /// The dialect of a program that was started by this path: Corrosion's where the name of the file begins with `corrosion`.
    public init(programPath path: String) {
        self = path.split(separator: "/").last?.hasPrefix("corrosion") == true ? .corrosion : .patina
    }

    /// That of this process.
    public static let current = Dialect(programPath: CommandLine.arguments.first ?? "")
}
