import PatinaPostgresTypes
import PatinaStore

/// LISTEN, UNLISTEN and NOTIFY. All take effect at commit.
extension PostgresSession {
    func listen(on channel: String) throws -> StatementOutcome {
        guard channels[channel] == nil else {
            // An UNLISTEN may precede this in the same transaction.
            try add(.listen(channel, channels[channel] ?? nil))
            return .done("LISTEN")
        }
        let pending = transaction.effects.count { effect in
            switch effect {
            case .listen, .subscribe: true
            case .notify, .unlisten: false
            }
        }
        guard channels.sortedKeys.count + pending < PostgresLimits.channels else {
            throw PostgresError("54000", "a session may listen on \(PostgresLimits.channels) channels")
        }
        // A table that is hidden from the token is an ordinary channel, like a name that no table has.
        let table = sql.schema().declared.table(named: channel)
        if let table, transaction.holdsWriter {
            guard control.principal.rights?.follow.covers(table: table.name) ?? true else {
                throw PostgresError("42501", "permission denied to listen on table \(table.name)")
            }
            try add(.subscribe(channel: channel, table: table.name))
            return .done("LISTEN")
        }
        try add(.listen(channel, try table.map { try TableListener(table: $0.name, channel: channel, sql: sql, control: control) }))
        return .done("LISTEN")
    }

    func notify(_ channel: String, payload: String) throws {
        guard !channel.isEmpty else { throw PostgresError("22023", "channel name cannot be empty") }
        guard channel.utf8.count <= PostgresLimits.channelNameBytes else { throw PostgresError("22023", "channel name too long") }
        guard payload.utf8.count <= PostgresLimits.payloadBytes else { throw PostgresError("22023", "payload string too long") }
        guard !endpoint.isReadOnly else { return try requireWritable("NOTIFY") }
        // Notifications can end the session of a listener that falls behind, which a token that only reads must not be able to do.
        guard mayTakeWriter else { throw PostgresError("42501", "permission denied to notify: the token may not write any table") }
        let message = ChannelMessage(channel: channel, payload: payload, sender: control.key.process)
        guard !transaction.notified.contains(message) else { return }
        try add(.notify(message), bytes: message.bytes)
        transaction.notified.insert(message)
    }

    func add(_ effect: TransactionState.Effect, bytes: Int = 128) throws {
        guard transaction.effectBytes + bytes <= PostgresLimits.notificationBytes else {
            throw PostgresError("54000", "the notifications of a transaction may have \(PostgresLimits.notificationBytes >> 20) MiB")
        }
        transaction.effectBytes += bytes
        transaction.effects.append(effect)
    }

    func apply(_ effects: [TransactionState.Effect]) {
        var messages: [ChannelMessage] = []
        for effect in effects {
            switch effect {
            case .notify(let message): messages.append(message)
            case .unlisten(let channel): stopListening(on: channel)
            case .listen(let channel, let table):
                if channels[channel] == nil { channels.updateValue(table, forKey: channel) }
                shared.setListening(true, on: channel, control)
            case .subscribe(let channel, let table):
                guard channels[channel] == nil else { continue }
                do {
                    // A commit cannot fail any more, so the only way to report an error is to end the session.
                    channels[channel] = try TableListener(table: table, channel: channel, sql: sql, control: control)
                    shared.setListening(true, on: channel, control)
                } catch {
                    let reason = describe(error).message
                    control.terminate(PostgresError("55000", "terminating connection because LISTEN \(channel) cannot start: \(reason)"))
                }
            }
        }
        if !messages.isEmpty { shared.notify(messages) }
    }

    /// - Parameter channel: nil for all.
    func stopListening(on channel: String?) {
        for name in channel.map({ [$0] }) ?? channels.sortedKeys {
            channels.removeValue(forKey: name)
            shared.setListening(false, on: name, control)
        }
        if channels.isEmpty { _ = control.takeMessages() }
    }

    /// Notifications are sent only between transactions.
    func deliverNotifications() {
        guard !channels.isEmpty, transaction.block == .none else { return }
        for message in control.takeMessages() where channels[message.channel] != nil {
            output.notification(from: message.sender, channel: message.channel, payload: message.payload)
        }
    }
}
