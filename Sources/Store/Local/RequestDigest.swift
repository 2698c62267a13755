import PatinaCore

/// A digest of a transaction's statements and parameters, by which the `RequestLog` recognises a retry.
struct RequestDigest {
    /// With named parameters in the order of their arrival. Earlier releases compare only this, also after a rollback.
    let bytes: [UInt8]
    /// With named parameters sorted, because many JSON encoders do not fix their order.
    let sorted: [UInt8]

    init(_ statements: [Statement]) {
        bytes = Self.digest(statements, sortsNames: false)
        let hasNames = statements.contains { if case .named = $0.parameters { true } else { false } }
        sorted = hasNames ? Self.digest(statements, sortsNames: true) : bytes
    }

    func matches(_ stored: [UInt8], sorted storedSorted: [UInt8]?) -> Bool { stored == bytes || (storedSorted ?? stored) == sorted }

    private static func digest(_ statements: [Statement], sortsNames: Bool) -> [UInt8] {
        var hasher = Fingerprint.Hasher()
        var values: [UInt8] = []
        for statement in statements {
            hasher.combine(Array(statement.sql.utf8))
            values.removeAll(keepingCapacity: true)
            switch statement.parameters {
            case .none: break
            case .positional(let given): for value in given { ValueCodec.append(value, to: &values) }
            case .named(var given):
                // The sort is stable, which matters because the last value of a repeated name is the one that is bound.
                if sortsNames { given.sort { $0.name.utf8.lexicographicallyPrecedes($1.name.utf8) } }
                for each in given {
                    ValueCodec.append(.text(Array(each.name.utf8)), to: &values)
                    ValueCodec.append(each.value, to: &values)
                }
            }
            hasher.combine(values)
        }
        var writer = ByteWriter()
        writer.write(hasher.finish())
        return writer.bytes
    }
}
