/// Why an operation of the cluster's CA failed. The description is one line that says what is wrong and how to fix it.
package struct CAError: Error, Hashable, Sendable, CustomStringConvertible {
    package let description: String

    package static let hostWasRemoved = CAError("this host was removed from the cluster: run the command on a member")

    package init(_ description: String) { self.description = description }
}
