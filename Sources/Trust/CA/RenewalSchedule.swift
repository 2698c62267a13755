import PatinaProtocol

/// Decides when a certificate is renewed, and when failures become a health problem. Times are seconds since 1970.
struct RenewalSchedule: Hashable, Sendable {
    enum Limits {
        /// The longest wait between two attempts.
        static let retry = 300
        /// The longest time for which failures are not reported.
        static let silence = 600
        /// Renewals that become due on all hosts at once are spread to this rate.
        static let perSecond = 10
        /// The other signers that one attempt asks.
        static let signers = 3
    }

    private var nextAttempt: Int?
    private var failures = 0
    private var firstFailure: Int?
    private var lastError = ""

    /// When a certificate is due; nil if signers do not renew it.
    static func dueTime(of path: CertificatePath, _ ca: ClusterCA, _ revocations: RevocationList, now: Int) -> Int? {
        guard ca.renews(path), !ca.grants.isEmpty else { return nil }
        let leaf = path.leaf
        let hasNewerRoot = ca.signers(revocations, now: now).contains { $0.root.rank > path.root.rank && $0.isValid(at: now) }
        let isIssuerRevoked = path.intermediates.contains { revocations.contains($0.key) }
        // A certificate that is not valid yet was issued while a clock was ahead.
        if hasNewerRoot || isIssuerRevoked || leaf.lifetime > ca.lifetime.seconds || now < leaf.start { return min(now, leaf.start) }
        // The end of the signature is random, so hosts that joined together drift apart by up to a tenth of the lifetime.
        return leaf.end - leaf.lifetime / 2 - leaf.lifetime * Int(leaf.der.last ?? 0) / 2_560
    }

    /// Whether to ask the signers now for a certificate that is due.
    ///
    /// - Parameter random: any number that is not negative.
    mutating func isTime(now: Int, members: Int, lifetime: Int, random: Int) -> Bool {
        let longest = min(lifetime / 8, Limits.retry)
        let spread = min(members / Limits.perSecond, longest)
        // The clock may have been set back.
        let next = min(nextAttempt ?? now + random % (spread + 1), now + max(1, longest))
        nextAttempt = next
        return next <= now
    }

    mutating func failed(_ error: String, now: Int, lifetime: Int, random: Int) {
        let longest = min(1 << min(failures, 16), Limits.retry, max(1, lifetime / 10))
        nextAttempt = now + longest - random % (longest / 2 + 1)
        (failures, firstFailure, lastError) = (failures + 1, firstFailure ?? now, error)
    }

    /// Ends the wait after a failure, because there is a new signer.
    mutating func retrySoon() { (nextAttempt, failures) = (nil, 0) }

    /// Why the last attempt failed; nil if it did not.
    var error: String? { firstFailure == nil ? nil : lastError }

    /// Whether the attempts have failed for longer than a signer's restart takes.
    func isFailing(now: Int, lifetime: Int) -> Bool { firstFailure.map { now - $0 >= min(Limits.silence, lifetime / 6) } ?? false }
}
