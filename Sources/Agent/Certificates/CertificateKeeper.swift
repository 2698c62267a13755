import Glibc
import PatinaAccess
import PatinaIO
import PatinaLogging
import PatinaProtocol
import PatinaRuntime
import PatinaWeb

/// Looks after the certificates of an agent while it runs: takes those that have changed, and warns of all that end soon.
final class CertificateKeeper: Sendable {
    enum Limits {
        /// Between two looks at the files.
        static let period = Duration.seconds(30)
        /// …and again after so many seconds.
        static let repetition = 86_400
    }

    private struct Certificate: Hashable {
        let key: String
        let path: String
        let pem: [UInt8]
    }

    /// What came of reading the files again, a sentence each.
    struct News: Hashable {
        var changes: [String] = []
        /// Files that cannot be used: those from before stay in use.
        var faults: [String] = []
    }

    /// The files that connections between nodes need.
    private struct GossipFiles {
        let certificates: [(key: String, path: String)]
        /// Keys and the authority.
        let others: [String]
        var authority: String?
        /// Others verify them, and want to know that they are a member's.
        var areVerified = true

        init(_ security: AgentConfiguration.Security) {
            switch security {
            case .plaintext: (certificates, others) = ([], [])
            case .server(let server, let authority):
                certificates = [("gossip.tls.cert_file", server.certificate)]
                others = [server.key] + (authority.map { [$0] } ?? [])
                areVerified = authority != nil
                self.authority = authority
            case .mutual(let server, let authority, let client):
                certificates =
                    [("gossip.tls.cert_file", server.certificate)]
                    + (client.certificate == server.certificate ? [] : [("gossip.tls.client.cert_file", client.certificate)])
                others = [server.key, client.key, authority]
                self.authority = authority
            }
        }

        /// Nil: cannot be read.
        func read() -> [String: [UInt8]?] {
            var content: [String: [UInt8]?] = [:]
            for path in certificates.map(\.path) + others { content.updateValue(try? Files.read(path), forKey: path) }
            return content
        }
    }

    private struct State {
        var isStopping = false
        /// What was last told of the files, so that it is not told at every look.
        var faults: [String] = []
        /// The files as connections between nodes use them.
        var gossip: [String: [UInt8]?]
        /// When each certificate was last warned of, because it ends, and because it does not say that it is a member's.
        var warnings: [Certificate: time_t] = [:]
        var doubts: [Certificate: time_t] = [:]
        var symptoms: [Symptom] = []
    }

    private let identity: ServerIdentity?
    private let gossip: GossipFiles
    private let renewGossip: @Sendable () throws -> Void
    private let noticeDays: Int
    private let logger: Logger
    private let state: Monitor<State>

    /// Reads the certificates of `security`; blocks.
    ///
    /// - Parameters:
    ///   - identity: of the HTTP API; nil: it has no TLS.
    ///   - renewGossip: has new connections to other nodes use the files of `security` as they are now; throws when it cannot. May block.
    init(
        _ identity: ServerIdentity?, _ security: AgentConfiguration.Security, noticeDays: Int = AgentConfiguration.defaultCertificateDays,
        logger: Logger,
        renewGossip: @escaping @Sendable () throws -> Void = {}
    ) {
        self.identity = identity
        self.noticeDays = noticeDays
        self.logger = logger
        self.renewGossip = renewGossip
        gossip = GossipFiles(security)
        state = Monitor(State(gossip: gossip.read()))
        judge()
    }

    /// Looks at the files until `stop`, on a thread of its own.
    func start() {
        guard identity != nil || !gossip.certificates.isEmpty else { return }
        startThread(named: "patina-certs") { [self] in
            while true {
                look(at: time(nil))
                let end = Instant.now + Limits.period
                if state.waitWithDeadline({ $0.isStopping ? .done(()) : .waiting(until: end) }) != nil { return }
            }
        }
    }

    func stop() { state.withLockSignalling { $0.isStopping = true } }

    /// All, whenever they end.
    var inUse: [CertificateExpiry] {
        ending(at: .max / 2).map { CertificateExpiry(key: $0.0.key, path: $0.0.path, end: Int64($0.end)) }
    }

    func look(at now: time_t) {
        _ = reload(isAsked: false)
        warn(at: now)
    }

    /// Takes files that have changed for new connections. Those that cannot be used leave everything as it was, which the log says.
    ///
    /// - Parameter isAsked: somebody wants to know: what the log has already is told again.
    func reload(isAsked: Bool = true) -> News {
        var news = News()
        if let identity {
            do throws(TLSFault) {
                if try identity.reload() { news.changes.append("new connections to the HTTP API get the changed certificate") }
            } catch {
                news.faults.append("the certificate files of [api.tls] cannot be used; the old ones stay: \(error)")
            }
        }
        let files = gossip.read()
        if files != state.withLock({ $0.gossip }) {
            do {
                try renewGossip()
                state.withLock { $0.gossip = files }
                news.changes.append("new connections to other nodes use the changed certificate files")
            } catch {
                news.faults.append("the certificate files of [gossip.tls] cannot be used; the old ones stay: \(error)")
            }
        }
        let known = state.withLock { state in
            defer { state.faults = news.faults }
            return state.faults
        }
        for change in news.changes { logger.notice("\(change)") }
        for fault in news.faults where isAsked || !known.contains(fault) { logger.error("\(fault)") }
        judge()
        return news
    }

    /// Those of the last look: it is asked far more often than certificates change, or are worth reading.
    var symptoms: [Symptom] { state.withLock { $0.symptoms } }

    private func judge() {
        let found = symptoms(at: time(nil))
        state.withLock { $0.symptoms = found }
    }

    /// Files that cannot be used, and certificates that end soon, or have ended, a sentence each.
    func problems(at now: time_t) -> [String] { symptoms(at: now).map(\.text) }

    private func symptoms(at now: time_t) -> [Symptom] {
        let ends = ending(at: now).map { certificate, end in
            let matter = "the certificate \(certificate.path) (\(certificate.key)) \(end <= now ? "ended" : "ends") at \(text(of: end))"
            let advice = "put a new one and its key in its place (`patina tls` makes them), which needs no restart"
            return Symptom(.certificate, "\(matter): \(advice)", about: certificate.key)
        }
        return state.withLock { $0.faults }.map { Symptom(.certificate, $0) } + ends + endingAuthority(at: now)
            + nameless.map { Symptom(.certificate, Self.advice($0)) }
    }

    /// While an authority is changed its file has the old one and the new one: the one that ends last counts.
    private func endingAuthority(at now: time_t) -> [Symptom] {
        guard let path = gossip.authority, let pem = state.withLock({ $0.gossip[path] }) ?? nil else { return [] }
        let mark = "-----BEGIN CERTIFICATE-----"
        let ends = String(decoding: pem, as: UTF8.self).split(separator: mark).compactMap { part in
            (try? X509Certificate(pem: Array((mark + part).utf8)))?.expiration
        }
        guard let end = ends.max(), end - now < noticeDays * 86_400 else { return [] }
        let matter = "the authority \(path) (gossip.tls.ca_file) \(end <= now ? "ended" : "ends") at \(text(of: end))"
        let advice = "add a new one to that file on every host, and then give each host a certificate of it"
        return [Symptom(.certificate, "\(matter): \(advice)", about: "gossip.tls.ca_file")]
    }

    /// Certificates between nodes that do not say that they are a member's: those of earlier releases and of other tools.
    private var nameless: [Certificate] {
        // Where the program stands in for Corrosion it makes such certificates itself, and they work.
        guard gossip.areVerified, Dialect.current == .patina else { return [] }
        let files = state.withLock { $0.gossip }
        return gossip.certificates.compactMap { key, path in
            guard let pem = files[path] ?? nil, let certificate = try? MemberCertificate(pem, of: path), !certificate.isMembers
            else { return nil }
            return Certificate(key: key, path: path, pem: pem)
        }
    }

    private static func advice(_ certificate: Certificate) -> String {
        let command = certificate.key.contains("client") ? "patina tls client generate" : "patina tls server generate IP"
        return
            "the certificate \(certificate.path) (\(certificate.key)) does not say that it is a member's, as those of earlier releases do "
            + "not: make a new one with `\(command)`, or have your authority put the DNS name \(MemberCertificate.name) into it"
    }

    private func ending(at now: time_t) -> [(Certificate, end: time_t)] {
        let files = state.withLock { $0.gossip }
        var certificates = gossip.certificates.compactMap { key, path in
            (files[path] ?? nil).map { Certificate(key: key, path: path, pem: $0) }
        }
        if let identity {
            certificates.append(
                Certificate(key: "api.tls.cert_file", path: identity.files.server.certificate, pem: identity.certificate))
        }
        return certificates.compactMap { certificate in
            guard let end = (try? X509Certificate(pem: certificate.pem))?.expiration, end - now < noticeDays * 86_400 else { return nil }
            return (certificate, end)
        }
    }

    private func warn(at now: time_t) {
        for certificate in nameless {
            let isDue = state.withLock { state in
                if let last = state.doubts[certificate], now - last < Limits.repetition { return false }
                state.doubts[certificate] = now
                return true
            }
            if isDue { logger.warning("\(Self.advice(certificate))") }
        }
        for (certificate, end) in ending(at: now) {
            let isDue = state.withLock { state in
                if let last = state.warnings[certificate], now - last < Limits.repetition { return false }
                state.warnings[certificate] = now
                return true
            }
            guard isDue else { continue }
            logger.warning(
                end <= now ? "a certificate has ended" : "a certificate ends soon",
                metadata: ["file": certificate.path, "key": certificate.key, "end": text(of: end)])
        }
    }

    /// `2027-01-31 12:00 UTC`
    private func text(of time: time_t) -> String {
        var (time, parts) = (time, tm())
        gmtime_r(&time, &parts)
        var buffer = [CChar](repeating: 0, count: 32)
        let count = strftime(&buffer, buffer.count, "%Y-%m-%d %H:%M UTC", &parts)
        return String(decoding: buffer[..<count].map { UInt8(bitPattern: $0) }, as: UTF8.self)
    }
}
