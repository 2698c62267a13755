import PatinaIO
import PatinaLogging
import PatinaProtocol

/// Keeps the node's advertised address correct when none is configured. Bootstrap names resolve only after startup, a machine's addresses
/// change, and some addresses reach only some peers. The address is left alone while peers are connected.
///
/// It is confined to the driver's event loop, which is why `Sendable` is unchecked.
final class AdvertisedAddressMonitor: @unchecked Sendable {
    /// The interval between checks of the machine's addresses.
    private static let period = Duration.seconds(3)
    /// A node that hears from no peer for this long tries another address.
    private static let timeout = Duration.seconds(12)

    private let bound: Address
    private weak var driver: NodeDriver?
    private let loop: EventLoop
    private let logger: Logger
    /// The resolved addresses of each bootstrap entry.
    private var bootstrap: [[Address]]
    /// True if no address is configured.
    private var isChoosing: Bool
    /// A member has joined since startup.
    private var hasMet = false
    /// When the current address was chosen, or last known to work.
    private var since = Instant.now
    /// Since when peers have been present; nil while the node is alone.
    private var peersSince: Instant?
    /// The addresses tried since peers were last present.
    private var attempts = 0
    private var next: Deadline?

    /// - Parameters:
    ///   - bound: the socket's address.
    ///   - isChoosing: true if no advertised address is configured.
    init(bound: Address, isChoosing: Bool, bootstrap: [[Address]], driver: NodeDriver, logger: Logger) {
        self.bound = bound
        self.isChoosing = isChoosing
        self.bootstrap = bootstrap
        self.driver = driver
        self.logger = logger
        loop = driver.loop
    }

    /// Checks the address periodically until `stop`.
    func start() {
        loop.preconditionCurrent()
        guard bound.isWildcard else { return }
        next = loop.schedule(after: Self.period) { [weak self] in
            self?.check()
            self?.start()
        }
    }

    func stop() { next?.cancel() }

    /// The bootstrap names were resolved.
    func resolved(_ addresses: [[Address]]) {
        guard addresses != bootstrap else { return }
        bootstrap = addresses
        if driver?.isAlone == true { choose() }
    }

    /// Handles a member coming up. A node without bootstrap entries learns from its first peer which network the cluster uses.
    func met(_ member: MemberRecord) {
        defer { hasMet = true }
        guard !hasMet, bootstrap.isEmpty, isChoosing, bound.isWildcard else { return }
        let address = choice.candidates(bound: bound, bootstrap: [], members: [member.address])[0]
        // Deferred, so that the current event's messages are sent first.
        loop.execute { self.advertise(address, because: "it is the source address towards the first peer") }
    }

    /// Applies a reloaded configuration.
    ///
    /// - Parameter external: the configured address, if any.
    /// - Returns: the new advertised address; nil if it is unchanged.
    func configured(_ external: Address?) -> Address? {
        isChoosing = external == nil
        if let external {
            return advertise(
                external.port == 0 ? Address(high: external.high, low: external.low, port: bound.port) : external, because: nil)
        }
        guard bound.isWildcard else { return advertise(bound, because: nil) }
        if let present, present.port == bound.port, AddressChoice.ofMachine.has(present) { return nil }
        return choose()
    }

    /// A hint about the advertised address for when no peer responds; nil if there is none.
    var hint: String? {
        guard let present else { return nil }
        if isChoosing, bound.isWildcard {
            return
                "this node advertises \(present), which it chose itself; if peers cannot reach that, set gossip.external_addr"
        }
        guard isChoosing else { return "this node advertises \(present) from gossip.external_addr; check that peers can reach it" }
        guard !AddressChoice.ofMachine.has(bound) else { return nil }
        return "this machine no longer has the address in gossip.bind_addr, \(bound); correct it and restart the agent"
    }

    /// Uses the machine's current interfaces and the node's certificate.
    private var choice: AddressChoice {
        var choice = AddressChoice.ofMachine
        if let identity = driver?.running?.transport.identity { choice.isCertified = identity.names }
        return choice
    }

    private var present: Address? { driver?.address.withLock { $0 } }

    private func check() {
        guard isChoosing, let driver, let present else { return }
        guard driver.isAlone else {
            // Wait before trusting the address: peers that can reach this node only over their own connections flap every few seconds.
            if peersSince == nil { peersSince = .now }
            if let peersSince, Instant.now - peersSince >= Self.timeout {
                since = .now
                attempts = 0
            }
            return
        }
        peersSince = nil
        let choice = choice
        guard choice.has(present) else {
            choose(choice)
            return
        }
        guard driver.expectsOthers, Instant.now - since >= Self.timeout else { return }
        let candidates = candidates(choice)
        since = .now
        let place = candidates.firstIndex(of: present).map { ($0 + 1) % candidates.count } ?? 0
        // Log each candidate only once, because the node may stay alone for days.
        advertise(candidates[place], because: attempts < candidates.count ? "no peer responds" : nil)
        attempts += 1
    }

    @discardableResult
    private func choose(_ choice: AddressChoice? = nil) -> Address? {
        guard isChoosing, bound.isWildcard else { return nil }
        return advertise(candidates(choice ?? self.choice)[0], because: "it is the source address towards the peers")
    }

    private func candidates(_ choice: AddressChoice) -> [Address] {
        let own = driver?.actor
        let members = (driver?.members ?? []).lazy.filter { $0.record.actor != own }.prefix(AddressChoice.peerLimit).map(\.record.address)
        return choice.candidates(bound: bound, bootstrap: bootstrap, members: Array(members))
    }

    @discardableResult
    private func advertise(_ address: Address, because reason: String?) -> Address? {
        guard let driver, address != present else { return nil }
        since = .now
        if let reason {
            logger.notice("advertising another address of this machine", metadata: ["address": "\(address)", "reason": "\(reason)"])
        }
        driver.move(to: address)
        return address
    }
}
