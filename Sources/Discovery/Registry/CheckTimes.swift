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
    /// The part of a restart in which the results of the first checks are stored and reported.
    private static let reportingTime = Duration.seconds(2)
    /// The longest time that an application gets to repeat a TTL update that it could not deliver during a restart.
    private static let graceLimit = Duration.seconds(10)
    private static let fileBytes = 16 << 20
    /// Times beyond this number of milliseconds are damaged.
    private static let latest: Int64 = 1 << 42

    /// When the checks were last running, in milliseconds since 1970.
    var runningAt: Int64
    /// The process stopped at that time, so nothing happened afterwards.
    var hasStopped = false
    /// Its instances dropped out at the stop.
    var hasLeft = false
    /// When the last result of each check becomes stale. Only a new result moves that time, however often the agent restarts.
    var expiries: [String: Int64] = [:]

    /// Returns nil if there is no file, as after an earlier release. An unreadable one makes all results stale.
    static func read(_ file: any LocalFile) -> CheckTimes? {
        guard file.size != nil else { return nil }
        func time(_ value: JSONValue?) -> Int64 { value?.integer.flatMap { 0...latest ~= $0 ? $0 : nil } ?? 0 }
        let document = (try? JSONValue(json: file.read(limit: fileBytes))) ?? .null
        var times = CheckTimes(runningAt: time(document["running_at"]), hasStopped: document["stopped"] == .boolean(true))
        times.hasLeft = document["left"] == .boolean(true)
        if case .object(let members)? = document["expiries"] { for member in members { times.expiries[member.key] = time(member.value) } }
        return times
    }

    var bytes: [UInt8] {
        let expiries = expiries.sorted { $0.key < $1.key }.map { JSONValue.Member($0.key, .integer($0.value)) }
        return JSONValue.members(
            ("running_at", .integer(runningAt)), ("stopped", .boolean(hasStopped)), ("left", .boolean(hasLeft)),
            ("expiries", .object(expiries))
        ).json()
    }

    /// For how long a result is fresh.
    static func lifetime(of check: CheckDefinition) -> Duration {
        if case .heartbeat(let timeout) = check.probe { timeout } else { check.interval * freshIntervals + period }
    }

    /// For how long a TTL check must not expire, because an update may have been lost in the restart; nil if it may.
    func grace(of check: CheckDefinition, wall: Int64) -> Duration? {
        guard case .heartbeat(let timeout) = check.probe else { return nil }
        guard hasStopped else {
            // A process that was killed may have had an update after it wrote the file.
            let rest = min(timeout, remainingTime(of: check, wall: wall) + Self.period)
            return rest > .zero ? rest : nil
        }
        let isRestart = (.zero..<Self.restartTime).contains(.milliseconds(wall - runningAt))
        return isRestart && expiries[check.id] ?? 0 > runningAt ? min(timeout, Self.graceLimit) : nil
    }

    /// For how much longer the stored result of a check is fresh; zero or less if it is stale.
    func remainingTime(of check: CheckDefinition, wall: Int64) -> Duration {
        let (age, lifetime) = (Duration.milliseconds(wall - runningAt), Self.lifetime(of: check))
        // The clock was set back, so the age is unknown.
        guard age > .zero - Self.period else { return .zero - Self.period }
        let rest = expiries[check.id].map { Duration.milliseconds($0 - wall) } ?? lifetime - age
        return max(.zero - Self.period, min(lifetime, rest))
    }

    /// For how much longer a stale result may stand: as long as it would if the agent had not come back.
    func timeToVerify(wall: Int64, within limit: Duration = restartTime) -> Duration {
        let age = Duration.milliseconds(wall - runningAt)
        return age < .zero || !hasStopped || hasLeft ? .zero : max(.zero, min(limit, Self.restartTime) - Self.reportingTime - age)
    }
}
