import PatinaHost
import PatinaJSON
import PatinaServices
import PatinaWeb

/// The route `PUT /v1/txn`.
extension ConsulHandler {
    func answerTransaction(_ request: Request, _ exchange: Exchange, for caller: ServiceCaller?) {
        do throws(Refusal) {
            let options = try ConsulRequest(request.head)
            try reader.check(datacenter: options.query["dc"])
            switch try TransactionRequest(body: request.body) {
            case .invalid(let failures): exchange.respond(Self.conflict(failures, options))
            case .valid(let transaction):
                for operation in transaction.operations {
                    let reason = caller?.refusal(isWriting: !operation.verb.isRead, tables: [KeyValueTable.name])
                    if let reason { throw Refusal(403, "Permission denied: \(reason)") }
                }
                Task { await runWithinBudget(transaction, options, exchange, for: caller) }
            }
        } catch {
            exchange.respond(Self.text(error))
        }
    }

    /// A transaction cannot be repeated if its response turns out too large, so one that reads reserves the maximum in advance.
    private func runWithinBudget(
        _ transaction: KeyValueTransaction, _ options: ConsulRequest, _ exchange: Exchange, for caller: ServiceCaller?
    ) async {
        guard transaction.reads else { return await run(transaction, options, exchange, for: caller) }
        guard let place = await budget.enter(isLong: true), place.made(KeyValueTransaction.readBytes, isLong: true) else {
            return exchange.respond(Self.text(Refusal(503, "too many large responses are in progress: retry later")))
        }
        await run(transaction, options, exchange, for: caller)
        withExtendedLifetime(place) {}
    }

    private func run(_ transaction: KeyValueTransaction, _ options: ConsulRequest, _ exchange: Exchange, for caller: ServiceCaller?) async {
        let perform = { @Sendable () async throws -> Void in
            switch try await keys.perform(transaction) {
            case .committed(let entries):
                if !transaction.writes, !reader.catalogue.availability.mayAnswerEmpty, Self.deniesKeys(transaction, entries) {
                    return exchange.respond(noLeaderResponse)
                }
                let fields = Self.defaultFields + (transaction.writes ? [] : stateFields(index: 1))
                await Self.send(Self.body(entries, options), fields, exchange)
            case .missing(let positions):
                guard reader.catalogue.availability.mayAnswerEmpty else { return exchange.respond(noLeaderResponse) }
                let failures = positions.map { position in
                    let key = String(decoding: transaction.operations[position].key, as: UTF8.self)
                    return TransactionRequest.Failure(position: position, reason: "key \(key.debugDescription) doesn't exist")
                }
                exchange.respond(Self.conflict(failures, options))
            }
        }
        do {
            if authenticator.isOpen { try await perform() } else { try await ServiceCaller.writing(for: caller, perform) }
        } catch {
            exchange.respond(Self.text(Refusal(500, (error as? KeyValueError)?.reason ?? "\(error)")))
        }
    }

    /// Whether the result of a transaction that only reads says that a key or a tree does not exist.
    private static func deniesKeys(_ transaction: KeyValueTransaction, _ entries: [KeyValueTransaction.Entry]) -> Bool {
        transaction.operations.contains { operation in
            !entries.contains { $0.exists && (operation.verb == .getTree ? $0.key.starts(with: operation.key) : $0.key == operation.key) }
        }
    }

    /// Entries are converted one at a time, because a tree of JSON values for all of them would take many times their memory.
    private static func body(_ entries: [KeyValueTransaction.Entry], _ options: ConsulRequest) -> [UInt8] {
        let isPretty = options.query["pretty"] != nil
        var writer = JSONWriter()
        writer.raw(isPretty ? "{\n    \"Results\": " : "{\"Results\":")
        writer.array(entries) { writer, entry in
            let fields = JSONValue.members(
                ("LockIndex", .integer(0)), ("Key", .string(String(decoding: entry.key, as: UTF8.self))),
                ("Flags", .unsigned(entry.cell.flags)),
                ("Value", entry.cell.value.isEmpty ? .null : .string(Base64.text(entry.cell.value))),
                ("CreateIndex", .unsigned(entry.createIndex)), ("ModifyIndex", .unsigned(entry.modifyIndex)))
            JSONValue.members(("KV", fields)).write(to: &writer, indentation: isPretty ? 1 : nil)
        }
        writer.raw(isPretty ? ",\n    \"Errors\": null\n}\n" : ",\"Errors\":null}")
        return writer.take()
    }

    private static func conflict(_ failures: [TransactionRequest.Failure], _ options: ConsulRequest) -> Response {
        let errors = failures.map { JSONValue.members(("OpIndex", .integer(Int64($0.position))), ("What", .string($0.reason))) }
        return response(409, contentType: "application/json", json(.members(("Results", .null), ("Errors", .array(errors))), options))
    }
}
