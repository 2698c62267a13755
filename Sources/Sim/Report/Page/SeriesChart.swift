/// The definition and caption of a time series chart, shared by the report page and the comparison page.
struct SeriesChart {
    let id: String
    let title: String
    let explanation: String
    let unit: String
    /// The factor applied to the values of the series.
    var scale = 1.0
    var isStep = true
    var maximum: Double?

    static let missing = SeriesChart(
        id: "convergence", title: "Writes that have not arrived yet",
        explanation: "Committed transactions that a live node is missing. Above zero, nodes may return different results. At zero, every "
            + "node has every write.", unit: "missing transactions")
    static let median = SeriesChart(
        id: "latency-median", title: "How long a typical write took to arrive",
        explanation: "The median latency, by commit time. A gap means that nothing was written or that no write arrived.",
        unit: "median (ms)", isStep: false)
    static let tail = SeriesChart(
        id: "latency-tail", title: "How long the slowest writes took to arrive",
        explanation: "99% of deliveries took at most p99. Writes that have to wait for the end of a fault show up here.",
        unit: "latency (ms)", isStep: false)
    static let agreement = SeriesChart(
        id: "agreement", title: "Membership agreement",
        explanation:
            "Each live node has a view of which other nodes are running. Below 100 %, a node has not yet noticed a crash or a "
            + "start, or considers a partitioned node down.", unit: "correct views (%)", scale: 100, maximum: 105)
    static let messages = SeriesChart(
        id: "messages", title: "Messages sent by all nodes",
        explanation: "Membership detects failures, broadcast carries new writes, and sync fetches missed writes.", unit: "messages/s")
    static let bytes = SeriesChart(
        id: "bytes", title: "Bytes sent by all nodes",
        explanation: "The load on the network. A peak after a fault means that nodes are catching up.", unit: "kB/s", scale: 0.001)

    /// - Parameter interval: seconds from one value to the next.
    func line(_ name: String, _ values: [Double?], interval: Double) -> LineChart.Line {
        let points = values.enumerated().map { place, value in (x: Double(place) * interval, y: value.map { $0 * scale }) }
        return LineChart.Line(name: name, points: points, isStep: isStep)
    }

    func chart(_ lines: [LineChart.Line], seconds: Double, bands: [LineChart.Band]) -> LineChart {
        LineChart(
            id: id, title: title, explanation: explanation, xTitle: "time (s)", yTitle: unit, xMaximum: seconds, yMaximum: maximum,
            lines: lines, bands: bands)
    }
}
