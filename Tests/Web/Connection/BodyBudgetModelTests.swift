// Goal: the bound of all bodies together holds in whatever order requests come and go, and a mistake in it would be found.
// Method: clients read bodies piece by piece, in random order, through a budget that is right, or wrong in one way.

import PatinaProtocol
import Testing

@testable import PatinaWeb

@Suite("request bodies, in any order") struct BodyBudgetModelTests {
    /// What can be wrong with a budget, as those see it who use it.
    enum Mistake: CaseIterable { case countsNothing, keepsWhatWasAnswered, wakesNobody, letsEverybodyRead }

    private enum Bounds {
        static let limit = 1_000
        static let body = 800
        static let piece = 50
        static let clients = 12
        static let bodiesOfEach = 8
    }

    private final class Session {}

    private struct Client {
        let session = Session()
        var number: Int32 = 0
        var missing = 0
        var held = 0
        var isWaiting = false
        var owner: BodyBudget.Owner { BodyBudget.Owner(session: ObjectIdentifier(session), number: number) }
        var isDone: Bool { number == Bounds.bodiesOfEach && missing == 0 && held == 0 }
    }

    /// Lets all clients send all their bodies. Returns what went wrong; nil when nothing did.
    private func fault(seed: UInt64, _ mistake: Mistake?) -> String? {
        let budget = BodyBudget(limit: Bounds.limit)
        let woken = Box<Set<Int>>([])
        var random = Random(seed: seed)
        var clients = (0..<Bounds.clients).map { _ in Client() }
        while !clients.allSatisfy(\.isDone) {
            for index in clients.indices where woken.value.contains(index) { clients[index].isWaiting = false }
            woken.set([])
            guard let index = random.element(of: clients.indices.filter { !clients[$0].isDone && !clients[$0].isWaiting }) else {
                return "everybody waits"
            }
            let owner = clients[index].owner
            if clients[index].missing == 0, clients[index].held == 0 {
                clients[index].number += 1
                clients[index].missing = 1 + random.below(Bounds.body)
            } else if clients[index].missing == 0 {
                if mistake != .countsNothing { budget.remove(mistake == .keepsWhatWasAnswered ? 0 : clients[index].held, of: owner) }
                clients[index].held = 0
            } else if budget.mayRead(owner, wake: { if mistake != .wakesNobody { woken.change { _ = $0.insert(index) } } })
                || mistake == .letsEverybodyRead
            {
                let count = min(Bounds.piece, clients[index].missing)
                if mistake != .countsNothing { budget.add(count) }
                clients[index].missing -= count
                clients[index].held += count
            } else {
                clients[index].isWaiting = true
            }
            let held = clients.reduce(0) { $0 + $1.held }
            if held > Bounds.limit + Bounds.body + Bounds.clients * Bounds.piece { return "\(held) bytes are in memory" }
        }
        return budget.bytes == 0 ? nil : "\(budget.bytes) bytes count that nobody has"
    }

    @Test("bodies: the limit holds, every client is served, and nothing is left")
    func holds() {
        for seed in 1...200 { #expect(fault(seed: UInt64(seed), nil) == nil, "seed \(seed)") }
    }

    @Test("bodies: each mistake is found", arguments: Mistake.allCases)
    func found(mistake: Mistake) {
        #expect((1...20).contains { fault(seed: $0, mistake) != nil })
    }
}
