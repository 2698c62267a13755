import CSQLite

/// Replaces the built-in SQL functions that some input can crash or keep busy beyond any timeout.
///
/// Any connection may evaluate users' expressions in an index, a default or a generated column, so every connection installs them.
enum FunctionGuards {
    static func install(on connection: Connection) throws(StoreError) {
        let database = connection.handle
        let guardsJSON =
            !UnsafeJSON.mustBeRefused
            || (JSONBReaders.install(on: database) && JSONDepthGuards.install(on: database) && JSONTables.install(on: database))
        guard guardsJSON, BackportedFunctions.correctConcatenation(on: database), ExpressionFunctions.install(on: database) else {
            throw .sqlite(code: SQLITE_NOMEM, message: "out of memory: the SQL functions cannot be defined", sql: nil)
        }
        try LinearFunctions.install(on: connection)
        try BoundedFunction.install(on: connection)
    }
}
