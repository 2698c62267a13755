/// Selects Patina's or Corrosion's output where the two differ, in commands and on the admin socket.
public enum Dialect: String, Hashable, Sendable {
    case patina
    /// For drop-in use with tools that were written for Corrosion.
    case corrosion

    /// Selects Corrosion's dialect if the executable's file name starts with `corrosion`.
    public init(programPath path: String) {
        self = path.split(separator: "/").last?.hasPrefix("corrosion") == true ? .corrosion : .patina
    }

    /// The dialect of this process.
    public static let current = Dialect(programPath: ProgramArguments.all.first ?? "")
}
