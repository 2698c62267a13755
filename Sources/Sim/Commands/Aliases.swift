// Aliases in standard terminology for public declarations of this module. The original names are released API, so both stay supported.

extension World {
    /// A fault that a test injected.
    public typealias InjectedFault = Trouble

    /// A failed expectation or an impossible operation.
    public typealias Failure = Mishap
}
