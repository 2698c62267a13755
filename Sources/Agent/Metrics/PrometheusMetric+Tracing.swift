import PatinaTracing

/// The metrics of the trace exporter. They are absent while tracing is off.
extension PrometheusMetric {
    static let ofTracing: [PrometheusMetric] = [
        PrometheusMetric("patina_spans_exported_total", .counter, "spans that the trace collector accepted") { facts in
            facts.spans.map { Double($0.exported) }
        },
        PrometheusMetric(
            "patina_spans_dropped_total", .counter, by: ["reason"],
            "spans that were lost: `queue_full`, `undelivered` after all retries, or `rejected` by the collector"
        ) { facts in
            guard let spans = facts.spans else { return [] }
            return [
                Series("queue_full", is: spans.overflowed), Series("undelivered", is: spans.undelivered),
                Series("rejected", is: spans.rejected),
            ]
        },
    ]
}
