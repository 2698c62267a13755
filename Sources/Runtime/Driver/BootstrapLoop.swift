import PatinaIO
import PatinaLogging
import PatinaProtocol

/// Resolves the bootstrap names periodically, because DNS records change and the resolver may have been unavailable.
///
/// It is confined to the driver's event loop, which is why `Sendable` is unchecked. Only the blocking lookup runs on another thread, one at
/// a time.
final class BootstrapLoop: @unchecked Sendable {
    private let resolver: BootstrapResolver
    private weak var driver: NodeDriver?
    private let loop: EventLoop
    private let configuration: RuntimeConfiguration
    private let logger: Logger
    private var isResolving = false
    private var isStopped = false
    /// All names have resolved at least once.
    private var hasResolved = false
    private var delivered: [Address]
    private var failures = RepeatedFailureLog()
    private var next: Deadline?

    init(_ resolver: BootstrapResolver, driver: NodeDriver, configuration: RuntimeConfiguration, logger: Logger) {
        self.resolver = resolver
        self.driver = driver
        self.configuration = configuration
        self.logger = logger
        loop = driver.loop
        delivered = resolver.literal
    }

    /// Resolves now, unless a lookup is running, and then periodically. Does nothing if the list has no names.
    func resolve() {
        loop.preconditionCurrent()
        guard resolver.hasNames, !isResolving, !isStopped else { return }
        isResolving = true
        next?.cancel()
        let resolver = resolver
        startThread(named: "patina-resolver") { [self, loop] in
            let resolution = resolver.resolve()
            // Dropped if the loop has stopped meanwhile.
            loop.execute { self.resolved(resolution) }
        }
    }

    private func resolved(_ resolution: BootstrapResolver.Resolution) {
        isResolving = false
        guard !isStopped, let driver else { return }
        deliver(resolution, to: driver)
        let period = driver.isAlone ? configuration.resolvePeriodAlone : configuration.resolvePeriod
        next = loop.schedule(after: max(period, .milliseconds(10))) { [weak self] in self?.resolve() }
    }

    /// Stops resolving, and discards the result of a running lookup.
    func stop() {
        loop.preconditionCurrent()
        isStopped = true
        next?.cancel()
    }

    private func deliver(_ resolution: BootstrapResolver.Resolution, to driver: NodeDriver) {
        for (host, reason) in resolution.failures {
            guard let line = failures.line("\(reason)", of: host, ["host": "\(host)"], now: .now) else { continue }
            logger.warning("failed to resolve a bootstrap name", metadata: line)
        }
        if !hasResolved, resolution.failures.isEmpty, let bound = driver.running?.transport.localAddress {
            hasResolved = true
            if resolver.namesOnlyThisNode(resolution.entries, bound: bound) { driver.notify(.foundToBeFirst) }
        }
        // Keep the known addresses while the resolver is unavailable.
        guard !resolution.addresses.isEmpty, resolution.addresses != delivered else { return }
        delivered = resolution.addresses
        driver.resolved(delivered, resolution.entries)
    }
}
