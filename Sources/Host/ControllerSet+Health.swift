import PatinaProtocol

/// Collects a host's symptoms for its `HealthMonitor`.
extension ControllerSet {
    /// - Parameter addressHint: why the advertised address may be wrong.
    package func observation(backlog: StoreBacklog, addressHint: String? = nil) -> NodeObservation {
        NodeObservation(
            isAlone: isAlone, expectsOthers: expectsOthers && view.removal == nil, addressHolder: node.addressHolder,
            foreignNode: node.stranger, addressHint: addressHint, backlog: backlog, restriction: view.restriction,
            isSchemaShared: settings.store.sharedSchema.isEnabled || isSchemaShared)
    }

    /// The driver adds the readings of the clocks and the disk.
    ///
    /// - Parameter others: what only the driver knows, such as the problems of its sockets and files.
    package func sampleHealth(_ observation: NodeObservation, others: [Symptom], hasLeft: Bool, now: Instant) -> HealthMonitor.Sample {
        var sample = HealthMonitor.Sample(at: now, wall: wall)
        sample.symptoms = observation.backlog.pauses + others + health.symptoms(of: node, observation, now: now)
        let mayHaveFailures =
            node.members.contains { $0.state == .down } || availability.members.roster.hasRemembered
            || node.memberHealth.contains { $0.departure?.state == .down }
        if mayHaveFailures { sample.symptoms += Symptom.down(among: hostStates(now: now), wall: sample.wall) }
        sample.symptoms += symptoms
        (sample.hasCaughtUp, sample.hasLeft) = (view.isComplete, hasLeft)
        (sample.behind, sample.missingVersions) = (health.lagMeter.behind, health.lagMeter.missingVersions)
        sample.repaired = node.auditStatus.repaired
        if let removal = view.removal {
            sample.symptoms = [Symptom(.cutOff, removal, about: "removed")] + sample.symptoms.filter { $0.kind != .cutOff }
            (sample.isRemoved, sample.hasLeft) = (true, false)
        }
        return sample
    }
}
