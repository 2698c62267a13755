import PatinaProtocol
import PatinaSimScenario

/// What a condition is asked about: something that happened, or a version on its way.
struct Happened {
    let observer: Int
    var target: Int?
    /// When it began and when it was over; equal for what happens at once.
    let from: Instant
    let to: Instant
}

extension Referee {
    /// Something happened at a node that checks may be about. `detail` goes on behind the node's name.
    package func occurred<Cluster: ClusterView>(
        _ occasion: Check.Occasion, at node: Cluster.Observed, about target: Int? = nil, in cluster: Cluster,
        _ detail: @autoclosure () -> String
    ) {
        // What happens before the scenario begins is no part of it.
        let now = cluster.now
        guard now >= .zero else { return }
        checks.occurred(occasion, at: now, "node:\(node.index)\(detail())")
        guard checks.hasConditions else { return }
        let happened = Happened(observer: node.index, target: target, from: now, to: now)
        for (check, condition) in checks.conditions(on: occasion) where holds(condition, for: happened, in: cluster) {
            checks.occurred(inCheck: check, at: now, "node:\(node.index)\(detail())")
        }
    }

    func holds(_ condition: Condition, for happened: Happened, in cluster: some ClusterView) -> Bool {
        condition.terms.allSatisfy { term in holds(term.test, for: happened, in: cluster) != term.isNegated }
    }

    private func holds(_ test: Condition.Test, for happened: Happened, in cluster: some ClusterView) -> Bool {
        func node(_ role: Condition.Role) -> Int? { role == .observer ? happened.observer : happened.target }
        switch test {
        case .during(let id, let margin):
            return faults.occurrences.contains { strike in
                Condition.names(id, scenario.faults[strike.fault].id) && strike.start <= happened.to
                    && (strike.end.map { happened.from <= $0 + margin } ?? true)
            }
        case .among(let role, let selector):
            guard let node = node(role) else { return false }
            return switch selector {
            case .all: true
            case .nodes(let range): range.contains(node)
            case .region(let name): region(of: node) == name
            case .random, .share, .rest: preconditionFailure("a condition selects the same nodes in every run: read so")
            }
        case .up(let role): return node(role).map { cluster.observed[$0].isUp } ?? false
        case .partitioned:
            guard let target = happened.target, target != happened.observer else { return false }
            return !cluster.wasWhole(between: happened.observer, and: target, since: happened.to)
        }
    }
}
