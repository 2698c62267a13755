import PatinaProtocol

/// Replans the faults of a forked run.
extension FaultPlan {
    /// Redraws the time, nodes and duration of all firings that have not begun. A fault keeps its times if a check, workload or other fault
    /// refers to them, because those are already scheduled.
    ///
    /// - Parameter begun: the number of `occurrences` that have begun. They keep their indexes.
    package mutating func redraw(after begun: Int, at now: Instant, random: Random) {
        let anchored = scenario.anchors.compactMap(\.faultID)
        var coming: [Occurrence] = []
        for (index, fault) in scenario.faults.enumerated() {
            var random = random.fork("fault \(fault.id)")
            let last = occurrences[..<begun].filter { $0.fault == index }.map(\.whole.start).max()
            let waiting = occurrences[begun...].filter { $0.fault == index }
            // A rolling or flapping fault that has begun continues as planned.
            let open = waiting.filter { firing in last.map { firing.whole.start > $0 } ?? true }
            coming += waiting.filter { firing in last.map { firing.whole.start <= $0 } ?? false }
            // Whether there are clones is decided at the start of a run.
            let keepsTimes = anchored.contains(fault.id) || fault.kind == "clone"
            let kept = Set(open.map(\.whole.start)).sorted()
            let starts = keepsTimes ? kept : starts(of: fault, after: last, now: now, random: &random) ?? kept
            var drawn: [Occurrence] = []
            for start in starts where drawn.count < Self.occurrencesMaximum {
                var fault = fault
                if keepsTimes, let end = open.first(where: { $0.whole.start == start })?.whole.end {
                    fault.length = .uniform((end - start)...(end - start))
                }
                drawn += Self.firings(of: fault, index, at: start, scenario: scenario, random: &random)
            }
            let hasSameTimes = drawn.map(\.start).min() == open.map(\.start).min() && Self.end(of: drawn) == Self.end(of: open)
            // A backup precedes its restore, and may already be in the past.
            coming += drawn.allSatisfy { $0.start >= now } && (hasSameTimes || !keepsTimes) ? drawn : open
        }
        let sorted = coming.enumerated().sorted {
            ($0.element.start, $0.element.fault, $0.offset) < ($1.element.start, $1.element.fault, $1.offset)
        }
        occurrences = Array(occurrences[..<begun]) + sorted.map(\.element)
    }

    private static func end(of firings: [Occurrence]) -> Instant? { firings.compactMap(\.end).max() }

    /// The future start times of a fault that last fired at `last`, or nil if its time is not random.
    private func starts(of fault: Fault, after last: Instant?, now: Instant, random: inout Random) -> [Instant]? {
        guard case .every(let pause, let from, let to) = fault.timing, let from = time(of: from), let end = time(of: to) else { return nil }
        let since = last ?? from
        var next: Instant
        switch pause {
        case .exponential: next = max(since, now) + Self.length(of: pause, random: &random)
        case .uniform(let range):
            let least = max(range.lowerBound, now - since)
            next = since + random.duration(in: least...max(least, range.upperBound))
        }
        var starts: [Instant] = []
        while next < end, starts.count < Self.occurrencesMaximum {
            starts.append(next)
            next = next + Self.length(of: pause, random: &random)
        }
        return starts
    }
}

extension Scenario {
    /// All times that the workloads, faults and checks refer to.
    fileprivate var anchors: [TimeAnchor] {
        var anchors = workloads.flatMap { [$0.from, $0.to] } + rules.compactMap(\.timing.after)
        for fault in faults {
            switch fault.timing {
            case .once(let anchor): anchors.append(anchor)
            case .every(_, let from, let to): anchors += [from, to]
            }
        }
        for check in checks {
            if case .eventually(_, let after, _) = check { anchors.append(after) }
            if case .only(.eventually(_, let after, _), _) = check { anchors.append(after) }
        }
        return anchors
    }
}
