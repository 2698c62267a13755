// Aliases in standard terminology for public declarations of this module. The original names are released API, so both stay supported.

extension SimulationReport {
    /// How often one chaos point fired.
    public typealias Firings = Strikes
}

extension SimulationReport.FaultOutcome {
    /// How often the fault fired. An alias of `strikes`.
    public var firings: Int {
        get { strikes }
        set { strikes = newValue }
    }
}
