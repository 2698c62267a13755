import PatinaCore

/// Tables that agents make unasked. A schema file that comes later may declare them otherwise, and is refused whatever would lose data, as
/// for every table: nobody can tell a table that an agent has made from one that a file has declared in the same words.
extension Store {
    /// - Throws: what is against the files, and which declaration is accepted where an agent may have made the table; nothing has changed
    ///   then.
    func plan(_ script: SchemaScript, allowDestructive: Bool) throws(StoreError) -> SchemaPlan {
        do throws(StoreError) {
            return try SchemaPlan(script, connection, catalog, allowDestructive: allowDestructive)
        } catch {
            guard case .schema(let file, let line, let message) = error, let table = try builtInTable(named: message) else { throw error }
            throw .schema(
                file: file, line: line,
                message:
                    "\(message). Agents make \(table) by themselves where no file declares it: declare it as `patina consul schema` prints "
                    + "it, if need be with columns of your own, and nothing has to be lost")
        }
    }

    /// The one of which a refusal speaks, if it is here as agents make it.
    private func builtInTable(named message: String) throws(StoreError) -> String? {
        guard !options.builtInTables.isEmpty else { return nil }
        let message = message.lowercased()
        for made in try SchemaScript(options.builtInTables).tables where message.contains("'\(folded(made.shape.name))'") {
            guard let present = try connection.shape(of: made.shape.name),
                let change = try? TableChange(made, present, DefaultValues(), allowDestructive: false), change.isEmpty
            else { continue }
            return made.shape.name
        }
        return nil
    }
}
