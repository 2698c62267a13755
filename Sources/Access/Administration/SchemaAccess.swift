import PatinaProtocol
import PatinaStore

/// The operator's view of a node's schema, and the changes that are not DDL. No rights are checked here.
package protocol SchemaAccess: Sendable {
    /// The database follows the cluster's shared schema, so schema files no longer change it.
    var isSchemaShared: Bool { get }

    func schemaState() async throws(StoreError) -> SchemaState

    /// Undoes a change of the history, and waits until that is in force on this node.
    ///
    /// - Parameter acceptsGaps: restores a dropped column although this node may lack some of its values.
    func revertSchemaChange(_ id: String, acceptsGaps: Bool) async throws(StoreError) -> TransactionOutcome

    /// The next of the writes that a drop or a conversion had not seen; empty after the last one.
    func unseenWrites(after number: Int64) async throws(StoreError) -> [UnseenWrite]

    /// Clears the problem for those that this node has of one change. The outcome's only result counts them.
    func dismissUnseenWrites(of changeID: String) async throws(StoreError) -> TransactionOutcome
}

/// A node's schema at one moment.
package struct SchemaState: Sendable {
    /// The node's configuration selects the shared schema.
    package var isEnabled = false
    package var allowsLocalConstraints = false
    /// The shared schema as it is declared. Until there is one, the node's own tables. Built-in tables are left out.
    package var schema = DeclaredSchema()
    /// The names of the built-in tables, in lower case.
    package var builtInTables: Set<String> = []
    package var status = SharedSchemaStatus()
    /// Oldest first.
    package var history: [SchemaHistoryEntry] = []
    /// One query for each local constraint that is in force on the node.
    package var violationQueries: [ViolationQuery] = []
    /// Why the node refuses DDL at present.
    package var refusal: String?

    package init() {}
}
