import PatinaServices

/// The metrics of container registration. They are absent while it is not configured.
extension PrometheusMetric {
    static let ofContainers: [PrometheusMetric] = [
        PrometheusMetric("patina_containers_engine_up", .gauge, "1 if the last listing of the containers succeeded") { facts in
            facts.containers?.isEngineUp.map { $0 ? 1.0 : 0.0 }
        },
        PrometheusMetric("patina_containers_services", .gauge, "services that are registered for containers") { facts in
            facts.containers.map { Double($0.services) }
        },
        PrometheusMetric("patina_containers_failed", .gauge, "containers that cannot be read or registered") { facts in
            facts.containers.map { Double($0.failedContainers) }
        },
        PrometheusMetric("patina_containers_events_total", .counter, "events of the engine about a container's state") { facts in
            facts.containers.map { Double($0.events) }
        },
        PrometheusMetric("patina_containers_errors_total", .counter, "failed requests to the container engine") { facts in
            facts.containers.map { Double($0.errors) }
        },
    ]
}
