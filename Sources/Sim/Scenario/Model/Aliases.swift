// Standard terms for released names. The released names remain the stored ones.

extension SwarmSettings.Faults {
    /// The probability per second, in millionths, that an enabled kind of fault fires. An alias of `strike`.
    public var fire: UInt32 {
        get { strike }
        set { strike = newValue }
    }
}
