import PatinaCore
import PatinaIO
import PatinaPostgresCatalog
import PatinaPostgresTypes

/// The SQL functions that need the session.
enum SessionFunctions {
    static let library: FunctionLibrary = {
        var library = FunctionLibrary.withCatalog
        addSettingFunctions(to: &library)
        addServerFunctions(to: &library)
        addLockFunctions(to: &library)
        return library
    }()

    private static func add(
        _ signature: String, to library: inout FunctionLibrary,
        _ body: @escaping @Sendable (PostgresSession, FunctionArguments) throws -> Value
    ) {
        library.add(signature) { call in
            guard let session = call.context.session as? PostgresSession else { throw PostgresError.disconnected }
            return try body(session, call)
        }
    }

    private static let void = Value.text([])

    private static func addSettingFunctions(to library: inout FunctionLibrary) {
        add("current_setting(text, bool?) text stable", to: &library) { session, call in
            if let value = session.setting(try call.string(0)) { return .text(value) }
            guard call.count > 1, try call.bool(1) else { throw SessionVariables.unknown(try call.string(0)) }
            return .null
        }
        add("set_config(text, text, bool) text volatile lax", to: &library) { session, call in
            guard call[0] != .null else { throw PostgresError("22004", "SET requires parameter name") }
            let name = try call.string(0)
            try session.set(name, to: call[1] == .null ? nil : try call.string(1), isLocal: call[2] == .integer(1))
            return .text(session.setting(name) ?? "")
        }
    }

    private static func addServerFunctions(to library: inout FunctionLibrary) {
        library.add("version() text stable") { _ in .text("PostgreSQL \(SessionVariable.serverVersion) (Patina) on linux, 64-bit") }
        add("pg_backend_pid() int4 stable", to: &library) { session, _ in .integer(Int64(session.control.key.process)) }
        add("pg_postmaster_start_time() timestamptz stable", to: &library) { session, _ in timestamp(session.shared.startTime) }
        add("inet_server_port() int4 stable", to: &library) { session, _ in .integer(Int64(session.endpoint.address.port)) }
        add("inet_client_port() int4 stable", to: &library) { session, _ in
            Sockets.peerAddress(of: session.control.socket.descriptor).map { .integer(Int64($0.port)) } ?? .null
        }
        add("inet_server_addr() inet stable", to: &library) { session, call in
            try inet(try? Sockets.localAddress(of: session.control.socket.descriptor), call.context)
        }
        add("inet_client_addr() inet stable", to: &library) { session, call in
            try inet(Sockets.peerAddress(of: session.control.socket.descriptor), call.context)
        }
        add("txid_current() int8 volatile", to: &library) { session, _ in
            let number = session.transaction.number ?? session.shared.transactionNumber.add(1, ordering: .relaxed).newValue
            session.transaction.number = number
            return .integer(number)
        }
        add("pg_sleep(float8) void volatile", to: &library) { session, call in
            let seconds = try call.double(0)
            guard seconds > 0 else { return void }
            let end = Instant.now + .seconds(min(seconds, 1e9))
            try session.wait { .now >= end ? nil : end }
            return void
        }
        add("pg_notify(text, text) void volatile lax", to: &library) { session, call in
            try session.notify(call[0] == .null ? "" : try call.string(0), payload: call[1] == .null ? "" : try call.string(1))
            return void
        }
        library.addRows("pg_listening_channels() text stable") { call in
            ((call.context.session as? PostgresSession)?.channels.sortedKeys ?? []).map { [.text($0)] }
        }
        add("pg_cancel_backend(int4) bool volatile", to: &library) { session, call in
            try session.signal(try call.integer(0)) { $0.cancel() }
        }
        add("pg_terminate_backend(int4) bool volatile", to: &library) { session, call in
            try session.signal(try call.integer(0)) {
                $0.terminate(PostgresError("57P01", "terminating connection due to administrator command"))
            }
        }
    }

    private static func addLockFunctions(to library: inout FunctionLibrary) {
        for keys in ["int8", "int4, int4"] {
            for (suffix, isShared) in [("", false), ("_shared", true)] {
                for (scope, isTransactional) in [("", false), ("_xact", true)] {
                    let name = "advisory\(scope)_lock\(suffix)(\(keys))"
                    add("pg_\(name) void volatile", to: &library) { session, call in
                        _ = try session.lock(try claim(call, isShared, isTransactional), waits: true)
                        return void
                    }
                    add("pg_try_\(name) bool volatile", to: &library) { session, call in
                        .boolean(try session.lock(try claim(call, isShared, isTransactional), waits: false))
                    }
                }
                add("pg_advisory_unlock\(suffix)(\(keys)) bool volatile", to: &library) { session, call in
                    let wasHeld = session.shared.locks.release(try claim(call, isShared, false), by: session.control.key.process)
                    if !wasHeld { session.warn("01000", "you don't own a lock of type \(isShared ? "ShareLock" : "ExclusiveLock")") }
                    return .boolean(wasHeld)
                }
            }
        }
        add("pg_advisory_unlock_all() void volatile", to: &library) { session, _ in
            session.shared.locks.releaseAll(of: session.control.key.process) { !$0.isTransactional }
            return void
        }
    }

    private static func claim(_ call: FunctionArguments, _ isShared: Bool, _ isTransactional: Bool) throws -> AdvisoryLocks.Claim {
        let bits = call.count == 1 ? try call.integer(0) : try call.integer(0) << 32 | call.integer(1) & 0xFFFF_FFFF
        return .init(key: .init(bits: bits, isPair: call.count == 2), isShared: isShared, isTransactional: isTransactional)
    }

    /// - Parameter microseconds: since 1970.
    private static func timestamp(_ microseconds: Int64) -> Value { .integer(microseconds - 946_684_800_000_000) }

    private static func inet(_ address: Address?, _ context: FunctionContext) throws -> Value {
        guard let text = address?.description, let colon = text.lastIndex(of: ":") else { return .null }
        return try PostgresType.inet.parse(text: Array(text[..<colon].filter { $0 != "[" && $0 != "]" }.utf8), context)
    }
}

/// What those functions and the system views do with the session.
extension PostgresSession {
    fileprivate func signal(_ process: Int64, _ action: (SessionControl) -> Void) throws -> Value {
        guard let other = shared.allSessions.first(where: { Int64($0.key.process) == process }) else {
            warn("01000", "PID \(process) is not a PostgreSQL server process")
            return .boolean(false)
        }
        guard control.controls(other), !endpoint.isReadOnly || other === control else {
            throw PostgresError("42501", "permission denied to signal another client's session")
        }
        action(other)
        return .boolean(true)
    }

    // MARK: Waiting

    fileprivate func lock(_ claim: AdvisoryLocks.Claim, waits: Bool) throws -> Bool {
        guard try acquire(claim, waits: waits) else { return false }
        if claim.isTransactional, !transaction.locks.contains(claim) { transaction.locks.append(claim) }
        return true
    }

    private func acquire(_ claim: AdvisoryLocks.Claim, waits: Bool) throws -> Bool {
        let (locks, process) = (shared.locks, control.key.process)
        if try locks.acquire(claim, by: process) { return true }
        guard waits else { return false }
        defer { locks.stopWaiting(process) }
        let deadline = Instant.now + (variables.effective.lockTimeout ?? .seconds(1e9))
        func isFree() -> Bool { locks.isFree(claim, for: process) }
        try wait(isWoken: isFree) {
            if try locks.acquire(claim, by: process, wake: { [control] in control.wake() }) { return nil }
            guard .now < deadline else { throw PostgresError("55P03", "canceling statement due to lock timeout") }
            return deadline
        }
        return true
    }

    /// Blocks the thread that runs the statement until `attempt` returns nil. Otherwise it returns the time of its next call.
    func wait(isWoken: () -> Bool = { false }, attempt: () throws -> Instant?) throws {
        defer { shared.waitingStatements.subtract(1, ordering: .relaxed) }
        guard shared.waitingStatements.add(1, ordering: .relaxed).newValue <= PostgresLimits.waitingStatements else {
            throw PostgresError(
                "53400", "\(PostgresLimits.waitingStatements) statements are already sleeping or waiting for locks")
        }
        // The client has asked for this wait, and the lock's holder may be waiting for the writer.
        let lease = writerWait == nil ? connection.lease : nil
        lease?.setWaitingForClient(true)
        defer { lease?.setWaitingForClient(false) }
        while let next = try attempt() {
            try context.checkInterrupt()
            if let allowed = writerWait, allowed <= .zero {
                throw PostgresError(
                    "55P03", "a statement that holds the writer may wait for at most \(PostgresLimits.writerWait)",
                    hint: "Call the function in a SELECT without tables.")
            }
            // The store's own interruptions, such as at shutdown, do not wake this thread.
            let start = Instant.now
            control.wait(until: min(next, start + .milliseconds(100)), isDone: isWoken)
            writerWait = writerWait.map { $0 - (.now - start) }
        }
    }

    // MARK: Views

    func rows(ofView name: String) -> [CatalogRow] {
        switch name {
        case "pg_settings":
            return SessionVariable.all.map { $0.row(value: setting($0.name) ?? "", isSet: variables.isSet($0.name.lowercased())) }
        case "pg_stat_activity":
            return shared.allSessions.filter(control.controls).map { other in
                let application = other === control ? setting("application_name") : nil
                return [
                    "pid": .integer(Int64(other.key.process)), "usename": .text(other.request.user),
                    "datname": .text(other.request.database), "application_name": .text(application ?? ""),
                    "state": .text(other.busySince == nil ? "idle" : "active"), "backend_type": .text("client backend"),
                ]
            }
        case "pg_stat_ssl":
            return shared.allSessions.filter(control.controls).map {
                ["pid": .integer(Int64($0.key.process)), "ssl": .boolean($0.socket.tls != nil)]
            }
        case "pg_locks":
            let visible = Set(shared.allSessions.filter(control.controls).map(\.key.process))
            return shared.locks.all.filter { visible.contains($0.session) }.map { session, claim, isGranted in
                [
                    "locktype": .text("advisory"), "pid": .integer(Int64(session)), "granted": .boolean(isGranted),
                    "classid": .integer(claim.key.bits >> 32 & 0xFFFF_FFFF), "objid": .integer(claim.key.bits & 0xFFFF_FFFF),
                    "objsubid": .integer(claim.key.isPair ? 2 : 1), "mode": .text(claim.isShared ? "ShareLock" : "ExclusiveLock"),
                ]
            }
        default: return []
        }
    }
}

extension SessionVariable {
    /// Its row of `pg_settings`.
    fileprivate func row(value: String, isSet: Bool) -> CatalogRow {
        let isTime = kind == .milliseconds
        let type: String =
            switch kind {
            case .bool: "bool"
            case .integer, .milliseconds: "integer"
            case .text, .names: "string"
            case .choice: "enum"
            }
        let shown: String = isTime ? String(SessionVariable.milliseconds(value) ?? 0) : value
        return [
            "name": .text(name), "setting": .text(shown), "unit": isTime ? .text("ms") : .null, "vartype": .text(type),
            "context": .text(access == .constant ? "internal" : "user"), "boot_val": .text(defaultValue),
            "source": .text(isSet ? "session" : "default"), "pending_restart": .boolean(false),
        ]
    }
}
