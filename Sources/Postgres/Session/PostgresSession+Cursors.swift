import PatinaCore
import PatinaPostgresSQL
import PatinaPostgresTypes

/// DECLARE, FETCH, MOVE and CLOSE.
extension PostgresSession {
    /// The `CURSOR_OPT_` bits of PostgreSQL's `parsenodes.h`.
    private enum CursorOption {
        static let (binary, noScroll, hold) = (0x01, 0x04, 0x20)
    }

    func declareCursor(_ node: ParseNode, from declaration: Portal) throws -> StatementOutcome {
        let options = node.integer("options")
        let isHeld = options & CursorOption.hold != 0
        if !isHeld, requestEnd != .later { try requireBlock("DECLARE CURSOR") }
        guard let plan = declaration.plan, !plan.writes else { throw PostgresError.unsupported("a cursor for a statement that writes") }
        let formats = options & CursorOption.binary != 0
        let portal = Portal(declaration.statement, plan: plan, parameters: [], columns: plan.columns, formats: formats ? .binary : .text)
        portal.isHeld = isHeld
        portal.charge = SessionCharge(shared.memory)
        try portal.charge?.set(1_024 + 64 * plan.sql.utf8.count + declaration.parameters.memoryBytes, for: "a cursor")
        try add(portal, as: node.string("portalname") ?? "")
        // The query starts now, because a cursor sees the data as of its declaration.
        do { portal.outcome = try run(plan, declaration.parameters) } catch {
            portals[node.string("portalname") ?? ""] = nil
            throw error
        }
        portal.cursor = portal.outcome?.rows.map {
            ScrollingCursor($0, canScroll: options & CursorOption.noScroll == 0, memory: shared.memory)
        }
        try retainRows(of: portal)
        return .done("DECLARE CURSOR")
    }

    func fetch(_ node: ParseNode) throws -> StatementOutcome {
        let cursor = try cursor(named: node.string("portalname") ?? "")
        // ALL is the largest integer. The bound keeps sums from overflowing.
        let bound = Int.max / 4
        let count = max(-bound, min(node.integer("howMany"), bound))
        var (target, step, remaining) = (cursor.position, 0, 1)
        switch node.string("direction") {
        case "FETCH_ABSOLUTE":
            if count < 0 { _ = try cursor.move(to: bound) }
            target = count < 0 ? cursor.position + count : count
        case "FETCH_RELATIVE": target += count
        case let direction:
            step = direction == "FETCH_BACKWARD" ? -count.signum() : count.signum()
            remaining = max(1, abs(count))
        }
        try cursor.requireReachable(target + step)
        let rows = ResultRows { [control] in
            guard remaining > 0 else { return nil }
            try control.checkInterruption()
            (target, remaining) = (target + step, remaining - 1)
            let row = try cursor.move(to: target)
            if row == nil { remaining = 0 }
            return row
        }
        guard node.flag("ismove") else { return StatementOutcome(tag: .counted("FETCH"), rows: rows) }
        var moved = 0
        while try rows.next() != nil { moved += 1 }
        return StatementOutcome(tag: .counted("MOVE"), changes: moved)
    }

    /// A portal that Bind has created can be used as a cursor too.
    private func cursor(named name: String) throws -> ScrollingCursor {
        let portal = try portal(named: name, kind: "cursor")
        if let cursor = portal.cursor { return cursor }
        let unusable = PostgresError("55000", "portal \"\(name)\" cannot be used as a cursor")
        if case .utility = portal.statement.body { throw unusable }
        guard portal.columns != nil, let rows = try (portal.outcome ?? start(portal)).rows else { throw unusable }
        try retainRows(of: portal)
        let cursor = ScrollingCursor(rows, canScroll: false, memory: shared.memory)
        portal.cursor = cursor
        return cursor
    }

    func closeCursor(_ node: ParseNode) throws -> StatementOutcome {
        guard let name = node.string("portalname") else {
            portals.removeNamed()
            return .done("CLOSE CURSOR ALL")
        }
        _ = try portal(named: name, kind: "cursor")
        portals[name] = nil
        return .done("CLOSE CURSOR")
    }
}
