/// A chart over the time of a run, and how to read it: the same on the page of a run and on that of a comparison.
struct SeriesChart {
    let id: String
    let title: String
    let explanation: String
    let unit: String
    /// What the values of the series are multiplied with.
    var scale = 1.0
    var isStep = true
    var maximum: Double?

    static let missing = SeriesChart(
        id: "convergence", title: "Writes that have not arrived yet",
        explanation: "Committed transactions that a live node lacks. Above zero, nodes may give different answers; back at zero, all have "
            + "all writes.", unit: "missing transactions")
    static let median = SeriesChart(
        id: "latency-median", title: "How long a typical write took to arrive",
        explanation: "The median, by the moment at which the write was committed. There is a gap where nothing was written, or nothing "
            + "ever arrived.", unit: "median (ms)", isStep: false)
    static let tail = SeriesChart(
        id: "latency-tail", title: "How long the slowest writes took to arrive",
        explanation: "99 of 100 deliveries were as fast as p99 or faster. A write that has to wait for the end of a fault shows here.",
        unit: "latency (ms)", isStep: false)
    static let agreement = SeriesChart(
        id: "agreement", title: "Whether nodes know who is alive",
        explanation:
            "Each live node has an opinion whether each other one runs. Below 100 %, a node has not noticed a crash or a start yet, "
            + "or takes one that is cut off for down.", unit: "right opinions (%)", scale: 100, maximum: 105)
    static let messages = SeriesChart(
        id: "messages", title: "Messages that all nodes sent",
        explanation: "Membership asks who is alive, broadcast carries new writes, sync fetches those that were missed.", unit: "messages/s")
    static let bytes = SeriesChart(
        id: "bytes", title: "Bytes that all nodes sent",
        explanation: "The load on the network. A peak after a fault is nodes catching up.", unit: "kB/s", scale: 0.001)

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
