// Standard terms for released names. The released names remain the stored ones.

extension World {
    /// A fault that a test injected.
    public typealias InjectedFault = Trouble

    /// A failed expectation or an impossible operation.
    public typealias Failure = Mishap
}
