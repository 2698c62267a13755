import PatinaCore
import PatinaStore

/// Enforces the rights of named tokens. All clients that may subscribe to a query share one subscription.
extension Subscriptions {
    /// Like `subscribe`. A subscription that the token may not use is reported as unknown.
    package func subscribe(_ request: SubscriptionRequest, _ sink: any SubscriptionSink, by bearer: Bearer?) -> ClientNumber? {
        guard let rights = bearer?.rights, !rights.subscribesToAll else { return subscribe(request, sink) }
        var request = request
        do throws(SubscriptionRefusal) {
            switch request.target {
            case .query(let query): try admit(query, rights)
            case .id(let id):
                if let known = subscription(id), (try? admit(known.query, rights)) != nil { break }
                guard let query = request.otherwise else { throw SubscriptionRefusal.unknown(id) }
                try admit(query, rights)
                request = SubscriptionRequest(.query(query))
            }
        } catch {
            sink.refuse(error)
            return nil
        }
        guard let number = subscribe(request, sink) else { return nil }
        if owners[number] != nil { restricted.append((number, rights)) }
        return number
    }

    private func admit(_ query: Statement, _ rights: Rights) throws(SubscriptionRefusal) {
        do throws(StoreError) { try evaluator.connection.admit(query.sql, rights) } catch {
            throw SubscriptionRefusal(error)
        }
        // A plan treats any matching word as a table, so whether `SELECT 1 AS x` is accepted would reveal a hidden table x.
        let schema = evaluator.schema
        let views = schema.views.filter { rights.maySubscribe($0.key) }
        guard QueryText(query.sql).mentioned(of: schema.tables, views: views).contains(where: rights.maySubscribe) else {
            throw .query(Self.withoutTables)
        }
    }

    /// Checks restricted clients again after a schema change, and ends the streams whose queries now reach other tables.
    func admitAgain() throws(StoreError) {
        let version = try evaluator.connection.schemaVersion()
        guard version != admittedSchema else { return }
        for (number, rights) in restricted {
            guard let subscription = owners[number] else { continue }
            do throws(StoreError) { try evaluator.connection.admit(subscription.query.sql, rights) } catch {
                if error.isPassing || error.isFatal { throw error }
                subscription.clients.first { $0.number == number }?.sink.end(.failed(error.description, code: error.code))
                starting.first { $0.client.number == number }?.client.sink.refuse(SubscriptionRefusal(error))
                leave(number)
            }
        }
        admittedSchema = version
    }

    /// Like `subscribeToTable`, with a rights check.
    package func subscribeToTable(_ table: String, _ sink: any TableSink, by bearer: Bearer?) -> ClientNumber? {
        guard let rights = bearer?.rights, !rights.subscribesToAll, !rights.maySubscribe(table) else {
            return subscribeToTable(table, sink)
        }
        sink.refuse(.forbidden("no such table: \(table), or the token \(rights.name) may not follow it"))
        return nil
    }

    /// Like `subscribeToChanges`, limited to the tables that the token may subscribe to.
    package func subscribeToChanges(after last: UInt64?, _ sink: any ChangeFeedSink, by bearer: Bearer?) -> ClientNumber {
        let number = subscribeToChanges(after: last, sink)
        if let rights = bearer?.rights, !rights.subscribesToAll { changeClients.last?.rights = rights }
        return number
    }
}

extension Rights {
    /// Filters one commit's messages for the token. The commit id becomes that of the last change that the token sees.
    func shown(_ parts: [(part: ChangeFeedPart, end: UInt64)]) -> [(part: ChangeFeedPart, end: UInt64)] {
        var shown: [(part: ChangeFeedPart, end: UInt64)] = []
        var commit: UInt64?
        for (part, end) in parts.reversed() {
            switch part {
            case .position: shown.append((part, end))
            case .missing(let tables, let id):
                let own = tables.filter(maySubscribe)
                guard !own.isEmpty else { continue }
                commit = id
                shown.append((.missing(tables: own, id: id), end))
            case .changes(let events):
                var own = events.filter { maySubscribe($0.table.name) }
                guard let last = commit ?? own.last?.id, !own.isEmpty else { continue }
                for index in own.indices { own[index].commit = last }
                shown.append((.changes(own), end))
            }
        }
        return shown.reversed()
    }
}
