import Glibc
import PatinaAccess
import PatinaIO
import PatinaLogging
import PatinaProtocol
import PatinaRuntime
import PatinaTrust
import PatinaWeb
import Synchronization

/// Monitors the certificate files of a running agent: it reloads those that change, and warns about those that expire soon.
final class CertificateMonitor: Sendable {
    enum Limits {
        /// The polling interval.
        static let period = Duration.seconds(30)
        /// Warnings are repeated after this many seconds.
        static let repetition = 86_400
    }

    private typealias Certificate = WatchedCertificate.File

    /// The outcome of a reload, as messages.
    struct ReloadResult: Hashable {
        var changes: [String] = []
        /// Files that failed to load. The previous ones stay in use.
        var errors: [String] = []
    }

    /// The TLS files for gossip.
    private struct GossipFiles {
        let certificates: [(key: String, path: String)]
        /// The keys and the CA file.
        let others: [String]
        var ca: String?
        /// Peers verify the certificates, so they must identify a member.
        var areVerified = true

        init(_ security: AgentConfiguration.Security) {
            switch security {
            case .plaintext: (certificates, others) = ([], [])
            case .server(let server, let ca):
                certificates = [("gossip.tls.cert_file", server.certificate)]
                others = [server.key] + (ca.map { [$0] } ?? [])
                areVerified = ca != nil
                self.ca = ca
            case .mutual(let server, let ca, let client):
                certificates =
                    [("gossip.tls.cert_file", server.certificate)]
                    + (client.certificate == server.certificate ? [] : [("gossip.tls.client.cert_file", client.certificate)])
                others = [server.key, client.key, ca]
                self.ca = ca
            }
        }

        /// The value is nil for an unreadable file.
        func read() -> [String: [UInt8]?] {
            var content: [String: [UInt8]?] = [:]
            for path in certificates.map(\.path) + others { content.updateValue(try? Files.read(path), forKey: path) }
            return content
        }
    }

    private struct State {
        var isStopping = false
        /// The errors last logged, so that they are not repeated on every poll.
        var errors: [String] = []
        /// The file contents that gossip currently uses.
        var gossip: [String: [UInt8]?]
        /// The certificates in use. Verifying their chains is too slow for every health check.
        var watched: [WatchedCertificate] = []
        /// Gossip certificates without the member name, as created by older releases and other tools.
        var nameless: [Certificate] = []
        /// When each current warning was last logged.
        var warnings: [String: time_t] = [:]
    }

    private struct Listener {
        let section: TLSSection
        let identity: ServerIdentity
        var files: ServerIdentity.Files
    }

    /// The files in effect, which change when the agent renews a certificate itself.
    private let paths: Mutex<(gossip: GossipFiles, listeners: [Listener])>
    private var gossip: GossipFiles { paths.withLock { $0.gossip } }
    private let locate: (@Sendable () -> AgentConfiguration)?
    private let reloading = Mutex(())
    private let renewGossip: @Sendable () throws -> Void
    private let noticeDays: Int
    private let logger: Logger
    private let state: Monitor<State>

    /// Reads the certificates of `security`, and blocks while it does.
    ///
    /// - Parameters:
    ///   - locate: returns the configuration with the paths that are in effect now. It may block.
    ///   - renewGossip: makes new gossip connections use the current files, or throws. It may block.
    init(
        _ security: AgentConfiguration.Security, noticeDays: Int = AgentConfiguration.defaultCertificateDays,
        logger: Logger, renewGossip: @escaping @Sendable () throws -> Void = {}, locate: (@Sendable () -> AgentConfiguration)? = nil
    ) {
        self.noticeDays = noticeDays
        self.logger = logger
        self.renewGossip = renewGossip
        self.locate = locate
        let gossip = GossipFiles(security)
        paths = Mutex((gossip, []))
        state = Monitor(State(gossip: gossip.read()))
        checkCertificates()
    }

    /// Keeps a listener's certificate and roots up to date, and reports their expiry. Call it before `start`. Blocks.
    func watch(_ identity: ServerIdentity, of section: TLSSection) {
        reloading.withLock { _ in
            paths.withLock { $0.listeners.append(Listener(section: section, identity: identity, files: identity.files)) }
            checkCertificates()
        }
    }

    /// Polls the files on a thread of its own until `stop`.
    func start() {
        guard paths.withLock({ !$0.listeners.isEmpty }) || !gossip.certificates.isEmpty else { return }
        startThread(named: "patina-certs") { [self] in
            while true {
                check(at: time(nil))
                let end = Instant.now + Limits.period
                if state.waitWithDeadline({ $0.isStopping ? .done(()) : .waiting(until: end) }) != nil { return }
            }
        }
    }

    func stop() { state.withLockSignalling { $0.isStopping = true } }

    /// All certificates, regardless of when they expire.
    var inUse: [CertificateExpiry] { state.withLock { $0.watched }.map(\.expiry) }

    func check(at now: time_t) {
        _ = reload(isAsked: false)
        warn(at: now)
    }

    /// Loads changed files for new connections. If they are invalid, the error is logged and nothing changes.
    ///
    /// - Parameter isAsked: the operator requested this reload, so known errors are logged again.
    func reload(isAsked: Bool = true) -> ReloadResult { reloading.withLock { _ in reloadFiles(isAsked: isAsked) } }

    private func reloadFiles(isAsked: Bool) -> ReloadResult {
        var result = ReloadResult()
        if let located = locate?() {
            paths.withLock { paths in
                paths.gossip = GossipFiles(located.gossip.security)
                for (index, listener) in paths.listeners.enumerated() {
                    if let tls = located[listener.section] { paths.listeners[index].files = ServerIdentity.Files(tls) }
                }
            }
        }
        for listener in paths.withLock({ $0.listeners }) {
            let section = listener.section
            do throws(TLSFault) {
                if try listener.identity.reload(from: listener.files) {
                    result.changes.append("reloaded the certificate of \(section.listener) for new connections")
                }
            } catch {
                result.errors.append("the certificate files of [\(section.key)] cannot be used; the previous ones remain in use: \(error)")
            }
        }
        let files = gossip.read()
        if files != state.withLock({ $0.gossip }) {
            do {
                try renewGossip()
                state.withLock { $0.gossip = files }
                result.changes.append("reloaded the gossip certificates for new connections")
            } catch {
                result.errors.append("the certificate files of [gossip.tls] cannot be used; the previous ones remain in use: \(error)")
            }
        }
        let known = state.withLock { state in
            defer { state.errors = result.errors }
            return state.errors
        }
        for change in result.changes { logger.notice("\(change)") }
        for error in result.errors where isAsked || !known.contains(error) { logger.error("\(error)") }
        checkCertificates()
        return result
    }

    var symptoms: [Symptom] { symptoms(at: time(nil)) }

    private func checkCertificates() {
        let (gossip, contents, now) = (gossip, state.withLock { $0.gossip }, time(nil))
        func file(_ key: String, _ path: String) -> Certificate? {
            (contents[path] ?? nil).map { Certificate(key: key, path: path, content: $0) }
        }
        let own = gossip.certificates.compactMap { file($0.key, $0.path) }
        let ca = gossip.ca.flatMap { file("gossip.tls.ca_file", $0) }
        var watched = own.compactMap { WatchedCertificate($0, ca: ca, now: now) }
        for listener in paths.withLock({ $0.listeners }) {
            let (key, files) = (listener.section.key, listener.files)
            let presented = Certificate(key: "\(key).cert_file", path: files.server.certificate, content: listener.identity.certificate)
            let trusted = files.ca.flatMap { path in
                (try? CertificateFiles.read(path)).map { Certificate(key: "\(key).ca_file", path: path, content: $0) }
            }
            if let certificate = WatchedCertificate(presented, ca: trusted ?? ca, now: now) { watched.append(certificate) }
        }
        // In Corrosion's dialect the program creates certificates without the member name itself, and they work.
        let needsName = gossip.areVerified && Dialect.current == .patina
        let nameless = own.filter { needsName && (try? MemberCertificate($0.content, of: $0.path))?.hasMemberName == false }
        state.withLock { [watched] in ($0.watched, $0.nameless) = (watched, nameless) }
    }

    /// Messages about invalid files, and about certificates that are invalid or expire soon.
    func problems(at now: time_t) -> [String] { symptoms(at: now).map(\.text) }

    private func symptoms(at now: time_t) -> [Symptom] {
        let (errors, nameless) = state.withLock { ($0.errors, $0.nameless) }
        let dates = findings(at: now).map { Symptom(.certificate, $0.text, about: $0.subject) }
        return errors.map { Symptom(.certificate, $0) } + dates + nameless.map { Symptom(.certificate, Self.advice($0)) }
    }

    /// A CA that verifies several certificates is reported once.
    private func findings(at now: time_t) -> [WatchedCertificate.Finding] {
        var seen = Set<String>()
        return state.withLock { $0.watched }.flatMap { $0.findings(at: now, notice: noticeDays * 86_400) }
            .filter { seen.insert($0.subject).inserted }
    }

    private static func advice(_ certificate: Certificate) -> String {
        let command = certificate.key.contains("client") ? "patina tls client generate" : "patina tls server generate IP"
        return
            "the certificate \(certificate.path) (\(certificate.key)) lacks the member name, like those of older releases: "
            + "create a new one with `\(command)`, or have your CA add the DNS name \(MemberCertificate.name)"
    }

    private func warn(at now: time_t) {
        let (advice, findings) = (state.withLock { $0.nameless }.map(Self.advice), findings(at: now))
        let current = advice + findings.map(\.text)
        let due = state.withLock { state in
            state.warnings = state.warnings.filter { current.contains($0.key) && now - $0.value < Limits.repetition }
            let due = current.filter { state.warnings[$0] == nil }
            for text in due { state.warnings[text] = now }
            return due
        }
        for text in advice where due.contains(text) { logger.warning("\(text)") }
        for finding in findings where due.contains(finding.text) {
            let date = minuteText(unixTime: finding.date)
            logger.warning(
                "\(finding.summary)",
                metadata: ["file": finding.file.path, "key": finding.file.key, finding.isEarly ? "start" : "end": date])
        }
    }
}
