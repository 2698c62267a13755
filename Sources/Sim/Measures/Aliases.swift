// Standard terms for released names. The released names remain the stored ones.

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
