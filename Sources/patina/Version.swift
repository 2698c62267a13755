/// The version of this source tree (CHANGELOG.md).
enum Version {
    static let current = "0.1.0"
    /// What release 1.0.0 of Corrosion calls itself, whose place the program takes when it is called by that name.
    static let corrosion = "0.2.0-beta.0"
}
