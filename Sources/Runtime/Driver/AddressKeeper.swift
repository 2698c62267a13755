import PatinaIO
import PatinaLogging
import PatinaProtocol

/// Keeps right what a node tells others as its address, as long as its configuration names none: names are resolved after the start,
/// machines get other addresses, and some addresses reach only some of the others. Once others are there, it leaves the address alone.
///
/// Confined to the driver's event loop. Unchecked for the same reason as its driver.
final class AddressKeeper: @unchecked Sendable {
    /// Between two looks at the machine while the node is alone.
    private static let period = Duration.seconds(3)
    /// Who hears nobody for so long tries another address.
    private static let patience = Duration.seconds(12)

    private let bound: Address
    private weak var driver: NodeDriver?
    private let loop: EventLoop
    private let logger: Logger
    /// What each entry of the bootstrap list means.
    private var bootstrap: [[Address]]
    /// The configuration names no address.
    private var isChoosing: Bool
    /// A member has come since the start.
    private var hasMet = false
    /// Since when the node has told its address, or had lasting company.
    private var since = Instant.now
    /// Since when others are there; nil while the node is alone.
    private var company: Instant?
    /// Addresses that were tried since others were there.
    private var attempts = 0
    private var next: Deadline?

    /// - Parameters:
    ///   - bound: the socket's address.
    ///   - isChoosing: the configuration names no address to tell.
    init(bound: Address, isChoosing: Bool, bootstrap: [[Address]], driver: NodeDriver, logger: Logger) {
        self.bound = bound
        self.isChoosing = isChoosing
        self.bootstrap = bootstrap
        self.driver = driver
        self.logger = logger
        loop = driver.loop
    }

    /// Looks again and again, until `stop`.
    func start() {
        loop.preconditionCurrent()
        guard bound.isWildcard else { return }
        next = loop.schedule(after: Self.period) { [weak self] in
            self?.look()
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

    /// The first member has come. Who knew nobody before learns by it in which network the others are.
    func met(_ member: MemberRecord) {
        defer { hasMet = true }
        guard !hasMet, bootstrap.isEmpty, isChoosing, bound.isWildcard else { return }
        let address = choice.candidates(bound: bound, bootstrap: [], members: [member.address])[0]
        // Once what is to be sent now is on its way.
        loop.execute { self.tell(address, because: "another node is reached from it") }
    }

    /// The configuration was read again.
    ///
    /// - Parameter external: what it names now.
    /// - Returns: the new address; nil when it is the old one.
    func configured(_ external: Address?) -> Address? {
        isChoosing = external == nil
        if let external {
            return tell(external.port == 0 ? Address(high: external.high, low: external.low, port: bound.port) : external, because: nil)
        }
        guard bound.isWildcard else { return tell(bound, because: nil) }
        if let present, present.port == bound.port, AddressChoice.ofMachine.has(present) { return nil }
        return choose()
    }

    /// What may be wrong with the address when nobody answers; nil: nothing that is known.
    var doubt: String? {
        guard let present else { return nil }
        if isChoosing, bound.isWildcard {
            return
                "this node tells others \(present), which it has chosen itself: if they cannot reach that, "
                + "name another in gossip.external_addr"
        }
        guard isChoosing else { return "this node tells others \(present), as gossip.external_addr says: see that they can reach that" }
        guard !AddressChoice.ofMachine.has(bound) else { return nil }
        return "this machine has the address of gossip.bind_addr, \(bound), no more: name the one that it has, and start again"
    }

    /// Of this machine, as it is now.
    private var choice: AddressChoice {
        var choice = AddressChoice.ofMachine
        if let identity = driver?.running?.transport.identity { choice.isCertified = identity.names }
        return choice
    }

    private var present: Address? { driver?.address.withLock { $0 } }

    private func look() {
        guard isChoosing, let driver, let present else { return }
        guard driver.isAlone else {
            // Members whose calls come in, but that cannot answer at the address that they are told, come and go every few seconds.
            if company == nil { company = .now }
            if let company, Instant.now - company >= Self.patience {
                since = .now
                attempts = 0
            }
            return
        }
        company = nil
        let choice = choice
        guard choice.has(present) else {
            choose(choice)
            return
        }
        guard driver.expectsOthers, Instant.now - since >= Self.patience else { return }
        let candidates = candidates(choice)
        since = .now
        let place = candidates.firstIndex(of: present).map { ($0 + 1) % candidates.count } ?? 0
        // The log names each once: it may take days until others are there.
        tell(candidates[place], because: attempts < candidates.count ? "nobody answers" : nil)
        attempts += 1
    }

    @discardableResult
    private func choose(_ choice: AddressChoice? = nil) -> Address? {
        guard isChoosing, bound.isWildcard else { return nil }
        return tell(candidates(choice ?? self.choice)[0], because: "others are reached from it")
    }

    private func candidates(_ choice: AddressChoice) -> [Address] {
        let own = driver?.actor
        let members = (driver?.members ?? []).lazy.filter { $0.record.actor != own }.prefix(AddressChoice.peerLimit).map(\.record.address)
        return choice.candidates(bound: bound, bootstrap: bootstrap, members: Array(members))
    }

    @discardableResult
    private func tell(_ address: Address, because reason: String?) -> Address? {
        guard let driver, address != present else { return nil }
        since = .now
        if let reason {
            logger.notice("telling others another address of this machine", metadata: ["address": "\(address)", "reason": "\(reason)"])
        }
        driver.move(to: address)
        return address
    }
}
