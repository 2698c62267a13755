import PatinaCore
import PatinaStore

/// Sends results and changes to subscribers.
extension Subscriptions {
    /// Starts a client's stream. Returns false if the client was refused.
    @discardableResult
    func begin(_ client: SubscriptionClient, of subscription: Subscription, _ request: SubscriptionRequest) -> Bool {
        let isForeign = isOfOtherHistory(request, subscription)
        guard !isForeign || request.otherwise != nil else {
            let reason = "the change in `from` belongs to a subscription that no longer exists: subscribe again without `from`"
            client.sink.refuse(.query(reason, code: .notFound))
            leave(client.number)
            return false
        }
        let id = assignID(for: request, subscription)
        client.id = id
        client.sink.open(id, hash: subscription.hash)
        subscription.idleSince = nil
        subscription.clients.append(client)
        client.next = subscription.lastChange + 1
        let position = isForeign ? nil : subscription.position(of: request)
        if let from = position, request.otherwise == nil || hasChanges(behind: from, of: subscription) {
            guard from <= subscription.lastChange else {
                client.sink.end(
                    .failed("change \(from) does not exist yet, the last one is \(subscription.lastChange): subscribe again without `from`")
                )
                leave(client.number)
                return true
            }
            client.next = from + 1
        } else if !request.skipsRows {
            client.opening = SubscriptionClient.Opening(
                columns: subscription.plan.columns, snapshot: subscription.rows(snapshots), time: subscription.time)
        }
        send(to: client, of: subscription)
        endSlowest()
        return true
    }

    /// Whether all changes after `change` are still available.
    private func hasChanges(behind change: UInt64, of subscription: Subscription) -> Bool {
        guard change < subscription.lastChange else { return change == subscription.lastChange }
        let oldest = try? log.firstChange(of: subscription.number)
        return oldest.map { $0 <= change + 1 } ?? false
    }

    /// Clients that read their initial rows slowly keep old snapshots in memory. If those exceed the budget, the oldest such client is
    /// disconnected.
    private func endSlowest() {
        while snapshots.bytes > limits.resultBytes {
            // Disconnecting a client of the current snapshot would free nothing.
            let old = all.lazy.flatMap { subscription in
                subscription.clients.lazy.filter { $0.opening.map { $0.snapshot !== subscription.snapshot } ?? false }
            }
            guard let slowest = old.min(by: { $0.number < $1.number }) else { return }
            slowest.sink.end(
                .failed("the client read the rows so slowly that there is no more memory for them: subscribe again, and read faster"))
            leave(slowest.number)
        }
    }

    /// Sends a client its pending messages until its sink is full.
    func send(to client: SubscriptionClient, of subscription: Subscription) {
        do throws(StoreError) {
            while !client.isBusy, let part = try nextPart(for: client, of: subscription) {
                switch client.sink.send(part, resume: { [resumed, number = client.number] in resumed(number) }) {
                case .ready: break
                case .full: (client.isBusy, client.busySince) = (true, now())
                case .gone: return leave(client.number)
                }
            }
        } catch {
            client.sink.end(.failed(error.description))
            leave(client.number)
        }
    }

    private func nextPart(for client: SubscriptionClient, of subscription: Subscription) throws(StoreError) -> SubscriptionPart? {
        if var opening = client.opening {
            if let columns = opening.columns {
                client.opening?.columns = nil
                return .columns(columns)
            }
            let rows = opening.snapshot.rows[opening.sent...].prefix(limits.rowsAtOnce)
            guard !rows.isEmpty else {
                client.opening = nil
                return .endOfRows(time: opening.time, lastChange: opening.snapshot.lastChange)
            }
            opening.sent += rows.count
            client.opening = opening
            return .rows(rows)
        }
        guard client.next <= subscription.lastChange else { return nil }
        // The log does not record where batches end, so all that a client has missed is one batch.
        if client.next > client.batchEnd { client.batchEnd = subscription.lastChange }
        if let newest = subscription.newest.first(where: { $0.first == client.next }) {
            client.next = newest.last + 1
            return .changes(newest)
        }
        let entries = try log.entries(of: subscription.number, from: client.next, atMost: limits.changesAtOnce)
        guard let entries, let first = entries.first, first.change.id == client.next else {
            let oldest = try log.firstChange(of: subscription.number) ?? subscription.lastChange + 1
            throw .statementRefused(
                message: "subscription already deleted older changes, min change id: \(oldest): subscribe again without `from`", sql: "")
        }
        let changes = SubscriptionChanges(entries.map(\.change).filter { $0.id <= client.batchEnd }, batchEnd: client.batchEnd)
        client.next = changes.last + 1
        return .changes(changes)
    }
}
