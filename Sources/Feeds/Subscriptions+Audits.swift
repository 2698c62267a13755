import PatinaCore
import PatinaStore

/// Audits results: reruns each query in full at a low rate, and compares. This bounds the harm of any change that incremental evaluation
/// misses. An audit only detects a difference; an ordinary full run then repairs it.
extension Subscriptions {
    private static let repairLimit = 16
    /// The cost of an audit besides its VM steps, where time is not measured.
    private static let auditOverhead = Duration.microseconds(20)

    /// Returns and clears the queries whose results were found to be wrong. The list is capped, but `work.repairs` counts all.
    package func takeRepairs() -> [String] {
        defer { repairs = [] }
        return repairs
    }

    /// When a turn is needed for audits.
    func nextAudit(now: @autoclosure () -> Instant) -> Instant? {
        if let longAudit { return longAudit.finished == nil ? nil : now() }
        return all.contains(where: \.isAuditable) ? auditSchedule.due : nil
    }

    /// Does the audits that are due, in the open snapshot. All its commits must have marked the results.
    func audit() {
        concludeLongAudit()
        let began = now()
        guard longAudit == nil, auditSchedule.due <= began else { return }
        let numbers = auditSchedule.beginSlice(newest: all.last?.number ?? 0, now: began, limits)
        var remaining: ClosedRange<Int64>?
        var cost = Duration.zero
        for subscription in all where numbers.contains(subscription.number) && subscription.isAuditable {
            guard cost < limits.auditSlice, longAudit == nil, evaluator.connection.hasSnapshot else {
                remaining = subscription.number...numbers.upperBound
                break
            }
            let start = clock.start()
            audit(subscription)
            cost += longRuns == nil ? Self.auditOverhead + Self.step * evaluator.work : clock.work(since: start)
        }
        auditSchedule.endSlice(remaining: remaining, cost: cost, now: now(), limits)
    }

    /// A failed audit ends no subscription, because the result is not known to be wrong. The next round tries again.
    private func audit(_ subscription: Subscription) {
        if subscription.placement.isSlow || subscription.placement.isOffloaded(at: now()) { return beginLongAudit(of: subscription) }
        do throws(StoreError) {
            let found = try runHere(subscription, bytes: runBytes(of: subscription)) { bound throws(StoreError) in
                try evaluator.run(subscription.plan, subscription.parameters, bound)
            }
            compare(subscription, with: found, except: [])
        } catch {
            note(error)
            if error.isPassing { beginLongAudit(of: subscription) }
        }
    }

    private func compare(_ subscription: Subscription, with found: [FoundRow], except ignored: Set<[UInt8]>) {
        work.audits += 1
        guard !subscription.result.matches(found, except: ignored) else { return }
        subscription.touched = .everything
        // The service catalog is not part of the snapshot, so the notice of its change may still be on the way.
        guard !subscription.plan.tables.contains(ServiceInstanceSchema.name) else { return }
        work.repairs += 1
        if repairs.count < Self.repairLimit { repairs.append(subscription.plan.excerpt) }
    }

    // MARK: Slow queries

    private func beginLongAudit(of subscription: Subscription) {
        guard let longRuns, let run = try? makeLongRun(of: subscription) else { return }
        longAudit = LongAudit(of: subscription, run: run.number, began: now())
        longRuns.begin(run)
    }

    /// This turn's snapshot is not older than the run's, so every change between the two has marked the result by now.
    private func concludeLongAudit() {
        guard let audit = longAudit, let (result, took) = audit.finished else { return }
        longAudit = nil
        let start = clock.start()
        switch result.outcome {
        case .found(let rows, _):
            if audit.subscription.isAuditable, let evaluated = audit.evaluated {
                compare(audit.subscription, with: rows, except: evaluated)
            }
        case .failed(let error): note(error)
        case .schemaChanged: break
        }
        let cost = took + clock.work(since: start)
        audit.subscription.cost.add(cost, now: start.wall)
        auditSchedule.rest(after: cost, now: now(), limits)
    }

    func cancelLongAudit(of subscription: Subscription) {
        guard let audit = longAudit, audit.subscription === subscription else { return }
        longAudit = nil
        longRuns?.cancel(audit.run)
        // A cancelled run reports no time, so this assumes the worst.
        let now = now()
        auditSchedule.rest(after: audit.finished?.took ?? min(now - audit.began, limits.longRun), now: now, limits)
    }
}

extension Subscription {
    /// Clients rely on the result, and it is believed to be up to date.
    fileprivate var isAuditable: Bool { isCurrent && !clients.isEmpty }
}
