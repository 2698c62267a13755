import PatinaStore

extension NodeRuntime {
    /// Sets the source of the table `__patina_services`, or releases it.
    package func show(services: (any ServiceInstanceSource)?) { readers.source.show(services: services) }

    /// Runs the subscribed queries of `__patina_services` again.
    package func servicesChanged() { subscriptions.feed.invalidate(ServiceInstanceSchema.name) }
}
