import PatinaCore
import PatinaJSON

/// Tells the next process how old the stored results of this host's checks are. The rows cannot, because a result is written only when it
/// changes.
struct CheckTimes: Equatable, Sendable {
    /// The interval at which the file is written.
    static let period = Duration.seconds(5)
    /// The result of a probe stays fresh for this many of its intervals.
    private static let freshIntervals = 2
    /// A graceful stop for less than this is a restart.
    private static let restartTime = Duration.seconds(15)
    /// The longest time that an application gets to repeat a TTL update that it could not deliver during a restart.
    private static let graceLimit = Duration.seconds(10)
    private static let fileBytes = 16 << 20
    /// Times beyond this number of milliseconds are damaged.
    private static let latest: Int64 = 1 << 42

    /// When the checks were last running, in milliseconds since 1970.
    var runningAt: Int64
    /// The process stopped at that time, so nothing happened afterwards.
    var hasStopped = false
    /// When each TTL check expires.
    var expiries: [String: Int64] = [:]

    /// Returns nil if there is no file, as after an earlier release. An unreadable one makes all results stale.
    static func read(_ file: any LocalFile) -> CheckTimes? {
        guard file.size != nil else { return nil }
        func time(_ value: JSONValue?) -> Int64 { value?.integer.flatMap { 0...latest ~= $0 ? $0 : nil } ?? 0 }
        let document = (try? JSONValue(json: file.read(limit: fileBytes))) ?? .null
        var times = CheckTimes(runningAt: time(document["running_at"]), hasStopped: document["stopped"] == .boolean(true))
        if case .object(let members)? = document["expiries"] { for member in members { times.expiries[member.key] = time(member.value) } }
        return times
    }

    var bytes: [UInt8] {
        let expiries = expiries.sorted { $0.key < $1.key }.map { JSONValue.Member($0.key, .integer($0.value)) }
        return JSONValue.members(("running_at", .integer(runningAt)), ("stopped", .boolean(hasStopped)), ("expiries", .object(expiries)))
            .json()
    }

    /// For how long a TTL check must not expire, because its updates could not be delivered during a restart; nil if it may.
    func grace(of check: CheckDefinition, wall: Int64) -> Duration? {
        guard case .heartbeat(let timeout) = check.probe, hasStopped, expiries[check.id] ?? 0 > runningAt,
            (.zero..<Self.restartTime).contains(.milliseconds(wall - runningAt))
        else { return nil }
        return min(timeout, Self.graceLimit)
    }

    /// For how much longer the stored result of a check is fresh; zero if it is stale.
    func remainingTime(of check: CheckDefinition, wall: Int64) -> Duration {
        let (age, slack) = (Duration.milliseconds(wall - runningAt), hasStopped ? .zero : Self.period)
        // The clock was set back, so the age is unknown.
        guard age > .zero - Self.period else { return .zero }
        guard case .heartbeat(let timeout) = check.probe else {
            return max(.zero, check.interval * Self.freshIntervals + Self.period - age)
        }
        let rest = expiries[check.id].map { Duration.milliseconds($0 - wall) } ?? timeout - age
        return max(.zero, min(timeout, rest + slack))
    }
}
