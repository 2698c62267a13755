extension Rights {
    /// Those of the one token for everything. No named token has its name.
    package static let everything: Rights = {
        var rights = Rights(name: "(everything)")
        (rights.read, rights.write, rights.follow, rights.administers) = (.all, .all, .all, true)
        return rights
    }()

    /// What the log of writes calls whoever showed no token.
    package static let nobody = "(none)"

    private static let members = "__patina_members"

    /// Most of the node's own tables have values of all others. Of them, an administrator who may not read everything gets those that
    /// have none.
    package func mayRead(_ table: String) -> Bool {
        guard Self.isOfNode(table) else { return read.lists(table) }
        return administers && [Self.members, Bookkeeping.writeLogTable].contains(folded(table))
    }

    package func mayWrite(_ table: String) -> Bool { !Self.isOfNode(table) && write.lists(table) }

    package func mayFollow(_ table: String) -> Bool {
        Self.isOfNode(table) ? administers && folded(table) == Self.members : follow.lists(table)
    }

    /// That the table exists, and its definition.
    package func mayKnow(_ table: String) -> Bool { mayRead(table) || mayWrite(table) || mayFollow(table) }

    package var readsEverything: Bool { administers && read == .all }
    package var followsEverything: Bool { administers && follow == .all }
    package var followsNothing: Bool { !administers && follow == .named([]) }
    var transactsFreely: Bool { readsEverything && write == .all }

    /// Whether both know the same tables, and may read the same ones for a purpose. False may only mean that this is not obvious.
    func seesTheSame(as other: Rights, for purpose: VisibleSchema.Purpose) -> Bool {
        guard administers == other.administers else { return false }
        let (ours, theirs) = purpose == .following ? (follow, other.follow) : (read, other.read)
        guard ours.isSpelled(as: theirs) else { return false }
        if knowsAllTables, other.knowsAllTables { return true }
        return read.isSpelled(as: other.read) && write.isSpelled(as: other.write) && follow.isSpelled(as: other.follow)
    }

    private var knowsAllTables: Bool { read == .all || write == .all || follow == .all }

    private static func isOfNode(_ table: String) -> Bool {
        ReservedNames.reservedPart(of: table) != nil || folded(table).utf8.starts(with: "sqlite_".utf8)
    }
}

// By bytes: names that Swift calls equal may spell a letter in two ways, which are two tables for SQLite.
extension Rights.Tables {
    fileprivate func lists(_ table: String) -> Bool {
        guard case .named(let names) = self else { return true }
        let table = folded(table)
        return names.contains { $0.utf8.elementsEqual(table.utf8) }
    }

    func isSpelled(as other: Self) -> Bool {
        guard case .named(let ours) = self, case .named(let theirs) = other else { return self == other }
        return ours.elementsEqual(theirs) { $0.utf8.elementsEqual($1.utf8) }
    }
}

/// Who asks. Requests carry one pointer, which is nil for those without a token.
package final class Bearer: Sendable {
    package let rights: Rights

    package init(_ rights: Rights) { self.rights = rights }
}
