import PatinaProtocol
import PatinaSim

/// A scheduled request of a client or an operator, which implements part of a fault in a live run.
struct CommandStep: Sendable {
    enum Kind: Sendable {
        case migrate(MigrationAction, node: Int)
        case command(CommandAction, node: Int)
        case service(ServiceAction, node: Int)
        case remove(RemovalAction, node: Int)
        case pause(TablePauseAction)
        case trust(TrustAction.Command, authors: [Int])
        case join(JoinAction, node: Int)
        case subscribers(nodes: [Int], disconnects: Bool)
    }

    /// The steps of one sender run in order. Senders are independent, so a migration that waits for its lease delays no other request.
    enum Sender: Hashable, Sendable {
        case migrator(Int)
        case client(Int)
        case deployer(Int)
        case administrator
        case signers, rotation, tokens, subscribers
        case installer(Int)
    }

    let at: Instant
    /// The index of the occurrence in the fault plan.
    let firing: Int
    let kind: Kind
    /// True if the step only undoes an earlier one, so that its success does not show that the fault had an effect.
    var isEnd = false

    var sender: Sender {
        switch kind {
        case .migrate(_, let node): .migrator(node)
        case .command(_, let node): .client(node)
        case .service(_, let node): .deployer(node)
        case .remove, .pause: .administrator
        case .trust(.addSigners, _), .trust(.removeSigners, _): .signers
        case .trust(.rotate, _): .rotation
        case .trust: .tokens
        case .join(_, let node): .installer(node)
        case .subscribers: .subscribers
        }
    }

    static func covers(_ occurrence: FaultPlan.Occurrence) -> Bool { kinds(of: occurrence.action) != nil }

    /// In time order.
    static func all(of plan: FaultPlan) -> [CommandStep] {
        var steps: [CommandStep] = []
        for (firing, occurrence) in plan.occurrences.enumerated() {
            guard let (begin, end) = kinds(of: occurrence.action) else { continue }
            steps += begin.map { CommandStep(at: occurrence.start, firing: firing, kind: $0) }
            if let time = occurrence.end { steps += end.map { CommandStep(at: time, firing: firing, kind: $0, isEnd: true) } }
        }
        return steps.enumerated().sorted { ($0.element.at, $0.offset) < ($1.element.at, $1.offset) }.map(\.element)
    }

    private static func kinds(of action: any FaultAction) -> (begin: [Kind], end: [Kind])? {
        func lasting(_ steps: [Kind]) -> ([Kind], [Kind]) { (steps, steps) }
        switch action {
        case let action as MigrationAction: return (action.nodes.map { .migrate(action, node: $0) }, [])
        case let action as CommandAction: return (action.nodes.map { .command(action, node: $0) }, [])
        case let action as ServiceAction:
            let steps = action.nodes.map { Kind.service(action, node: $0) }
            switch action.change {
            case .drain, .fail: return lasting(steps)
            case .register, .deregister, .random: return (steps, [])
            }
        case let action as RemovalAction: return (action.nodes.map { .remove(action, node: $0) }, [])
        case let action as TablePauseAction: return lasting([.pause(action)])
        case let action as TrustAction:
            // A failure for one host must not skip the others.
            let commands: [TrustAction.Command] =
                switch action.command {
                case .addSigners(let nodes): nodes.map { .addSigners([$0]) }
                case .removeSigners(let nodes): nodes.map { .removeSigners([$0]) }
                default: [action.command]
                }
            return (commands.map { .trust($0, authors: action.authors) }, [])
        case let action as JoinAction: return lasting(action.nodes.map { .join(action, node: $0) })
        case let action as ClientAwayAction: return lasting([.subscribers(nodes: action.nodes, disconnects: true)])
        case let action as ClientSlowAction: return lasting([.subscribers(nodes: action.nodes, disconnects: false)])
        default: return nil
        }
    }
}
