import PatinaCore

/// Translates between the oids and the names of the reg* types. The catalogue implements it; regtype needs no catalogue.
package protocol ObjectNames: AnyObject {
    /// Returns nil for an unknown oid, which is then printed as a number.
    func name(of oid: UInt32, as type: PostgresType) -> String?
    func oid(named name: String, as type: PostgresType) throws -> UInt32
    /// A type of the schema `public`. Throws 0A000 for one whose values are not supported.
    func userType(named name: String) throws -> PostgresType?
    /// An enumeration or its array type, with the labels that it has now.
    func userType(oid: UInt32) -> PostgresType?
    /// The name of an object of the schema `public` as SQL text, with the schema if the search path would not find it.
    func publicName(_ name: String) -> String
}

/// What codecs and functions know about the session and the statement. One thread uses it at a time.
package final class FunctionContext: @unchecked Sendable {
    package var settings: SessionSettings
    /// The result of `now()`, in microseconds since 1970.
    package var transactionTime: Int64
    /// The result of `statement_timestamp()`, in microseconds since 1970.
    package var statementTime: Int64
    /// Returns the current time in microseconds since 1970.
    package var clock: () -> Int64
    /// Returns 64 unpredictable bits.
    package var random: () -> UInt64 = { UInt64.random(in: .min ... .max) }
    /// Throws if the statement was cancelled or timed out. `FunctionMeter` calls it, and so do functions that wait.
    package var checkInterrupt: () throws -> Void = {}
    package var objectNames: (any ObjectNames)?
    /// The state behind the functions that the catalogue adds to the library.
    package var catalog: AnyObject?
    /// The state behind the functions that the session adds to the library.
    package var session: AnyObject?
    package var write = WriteState()
    /// The regular expression that was compiled last, because most statements use one pattern for every row.
    var lastPattern: Any?

    package init(settings: SessionSettings = SessionSettings(), clock: @escaping () -> Int64 = { 0 }) {
        self.settings = settings
        self.clock = clock
        transactionTime = clock()
        statementTime = transactionTime
    }
}
