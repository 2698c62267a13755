// Aliases in standard terminology for public declarations of this module. The original names are released API, so both stay supported.

extension SwarmSettings.Faults {
    /// The probability per second, in millionths, that an enabled kind of fault fires. An alias of `strike`.
    public var fire: UInt32 {
        get { strike }
        set { strike = newValue }
    }
}
