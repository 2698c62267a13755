import PatinaIO
import PatinaLogging
import PatinaOTLP
import PatinaProtocol
import PatinaStore
import PatinaTracing

/// Both parts of tracing are nil unless it is configured.
extension AgentConfiguration {
    func makeTracer() -> Tracer? {
        guard let tracing else { return nil }
        return Tracer(
            sampler: tracing.sampler, queueSize: tracing.queueSize, seed: .random(in: 0 ... .max), now: { .now }, wallClock: systemWallClock
        )
    }

    func startSpanExporter(for node: any AgentNode, _ log: AgentLog) -> SpanExporter? {
        guard let tracing, let tracer = node.tracer else { return nil }
        var resource = [
            "service.name": Dialect.current == .corrosion ? "corrosion" : "patina", "service.version": build,
            "service.instance.id": node.actor.description,
        ]
        resource["host.name"] = gossip.hostName ?? Environment.hostName
        resource["cloud.region"] = gossip.region
        return SpanExporter(
            tracer.queue, tracing, resource: resource, userAgent: "patina/\(build)", logger: log.logger(label: "patina.agent"))
    }
}
