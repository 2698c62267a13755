import PatinaProtocol

/// Why `patina init` failed, and how to fix it.
package struct SetupError: Error, Hashable, CustomStringConvertible {
    package let description: String
    package let code: ErrorCode
    /// The host has joined the token's cluster before, and no member has refused it, so its agent should run all the same.
    package var allowsStart = false

    package init(_ description: String, code: ErrorCode = .commandFailed) { (self.description, self.code) = (description, code) }
}

extension ErrorCode {
    /// The command ran and failed for a reason that has no more specific code.
    package static let commandFailed = ErrorCode(rawValue: "command_failed")
}
