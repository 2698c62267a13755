import PatinaProtocol
import PatinaSim

/// A scheduled request of a client or an operator, which implements part of a fault in a live run.
struct CommandStep: Sendable {
    enum Kind: Sendable {
        case migrate(MigrationAction, node: Int)
        case command(CommandAction, node: Int)
        case service(ServiceAction, node: Int, isEnd: Bool)
        case remove(RemovalAction, node: Int)
        case pause(TablePauseAction, isEnd: Bool)
    }

    /// The steps of one sender run in order. Senders are independent, so a migration that waits for its lease delays no other request.
    enum Sender: Hashable, Sendable {
        case migrator(Int)
        case client(Int)
        case deployer(Int)
        case administrator
    }

    let at: Instant
    /// The index of the occurrence in the fault plan.
    let firing: Int
    let kind: Kind

    var sender: Sender {
        switch kind {
        case .migrate(_, let node): .migrator(node)
        case .command(_, let node): .client(node)
        case .service(_, let node, _): .deployer(node)
        case .remove, .pause: .administrator
        }
    }

    static func covers(_ occurrence: FaultPlan.Occurrence) -> Bool { kinds(of: occurrence.action) != nil }

    /// In time order.
    static func all(of plan: FaultPlan) -> [CommandStep] {
        var steps: [CommandStep] = []
        for (firing, occurrence) in plan.occurrences.enumerated() {
            guard let (begin, end) = kinds(of: occurrence.action) else { continue }
            steps += begin.map { CommandStep(at: occurrence.start, firing: firing, kind: $0) }
            if let time = occurrence.end { steps += end.map { CommandStep(at: time, firing: firing, kind: $0) } }
        }
        return steps.enumerated().sorted { ($0.element.at, $0.offset) < ($1.element.at, $1.offset) }.map(\.element)
    }

    private static func kinds(of action: any FaultAction) -> (begin: [Kind], end: [Kind])? {
        switch action {
        case let action as MigrationAction: return (action.nodes.map { .migrate(action, node: $0) }, [])
        case let action as CommandAction: return (action.nodes.map { .command(action, node: $0) }, [])
        case let action as ServiceAction:
            func steps(isEnd: Bool) -> [Kind] { action.nodes.map { .service(action, node: $0, isEnd: isEnd) } }
            switch action.change {
            case .drain, .fail: return (steps(isEnd: false), steps(isEnd: true))
            case .register, .deregister, .random: return (steps(isEnd: false), [])
            }
        case let action as RemovalAction: return (action.nodes.map { .remove(action, node: $0) }, [])
        case let action as TablePauseAction: return ([.pause(action, isEnd: false)], [.pause(action, isEnd: true)])
        default: return nil
        }
    }
}
