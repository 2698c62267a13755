/// The files with the root keys. Only commands read them, never the agent.
package protocol RootKeyStorage: Sendable {
    /// Where the root key may be, and where a new one goes.
    var keyFile: String { get }
    /// Has the new root's key and certificate until its rotation is complete.
    var pendingFile: String { get }

    /// Excludes other rotations on this host, and returns the function that ends that.
    func lock() throws -> () -> Void
    /// Nil unless the host has the key of one of these roots.
    func readKey(for roots: [DERCertificate]) throws -> CAKey?
    func readPending() throws -> CAKey?
    func savePending(_ root: CAKey) throws
    func removePending() throws
    /// Puts the new key in place of the old one, and updates the configured files. Returns the files that it wrote.
    func install(_ root: CAKey, warn: (String) -> Void) throws -> [String]
}
