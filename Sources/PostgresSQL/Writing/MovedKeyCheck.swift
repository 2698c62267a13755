import PatinaCore
import PatinaPostgresTypes

/// Rejects an upsert that moves a row to the key of a later proposed row, which would then update the same row again.
///
/// For each conflict, SQLite evaluates the WHERE clause of DO UPDATE and then its assignments. The clause checks the row's key, and the
/// assignments record the new one.
enum MovedKeyCheck {
    static let affectedTwice = failure(
        "21000", "ON CONFLICT DO UPDATE command cannot affect row a second time",
        hint: "Ensure that no rows proposed for insertion within the same command have duplicate constrained values.")

    /// A condition that is true unless it throws.
    /// - Parameter key: The stored values of the conflicting row's key.
    static func condition(key: [Term], table: String) -> Term {
        // The table's name keeps the writes of one WITH clause apart.
        call("check key", key + [Term(.text(table), .text)], .bool) { call in
            let (old, new) = call.context.write.conflictKey
            if new != old {
                try call.context.chargeWriteState(new.heldBytes)
                call.context.write.movedKeys.insert(new)
            }
            guard !call.context.write.movedKeys.contains(call.values) else { throw affectedTwice }
            call.context.write.conflictKey = (call.values, call.values)
            return .boolean(true)
        }
    }

    /// The value that is assigned to the key's column at `index`.
    static func recording(_ value: Term, at index: Int) -> Term {
        call("record key", [value], value.type) { call in
            if index < call.context.write.conflictKey.new.count { call.context.write.conflictKey.new[index] = call[0] }
            return call[0]
        }
    }

    private static func call(_ name: String, _ arguments: [Term], _ type: PostgresType, _ body: @escaping FunctionLibrary.Implementation)
        -> Term
    {
        var function = BoundFunction(name, arguments.map(\.type), type, isStrict: false, body)
        function.function.volatility = .volatile
        return Term(calling: function, arguments)
    }
}
