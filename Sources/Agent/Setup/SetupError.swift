/// Why `patina init` failed, and how to fix it. The host is left unchanged.
package struct SetupError: Error, Hashable, CustomStringConvertible {
    package let description: String

    init(_ description: String) { self.description = description }
}
