/// Why a host was not set up. The description says what is wrong and what to do; the host is as it was.
package struct SetupError: Error, Hashable, CustomStringConvertible {
    package let description: String

    init(_ description: String) { self.description = description }
}
